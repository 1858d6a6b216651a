//go:build integration || long

package deploy

import "fmt"

// keepOwnPoliciesInForce needs no running member, so it leaves out the hooks, which would wait for one.
func (u chartUser) keepOwnPoliciesInForce() {
	const (
		deploy    = asHelm + " --no-hooks"
		ownPolicy = "apiVersion: networking.k8s.io/v1\nkind: NetworkPolicy\nmetadata: {name: store}\n"
		openPorts = "kubectl get networkpolicy/$NAME-peer-port -o 'jsonpath={..ports[*].port}'"
	)
	u.createSecrets()
	u = u.release("store", 1, "auth: {rootSecret: root}\npodLabels: {tier: data}")
	u.refused("set tls.peerSecret", deploy)
	u.shell(deploy + " --set trustedNetwork=true,networkPolicy.enabled=true")
	// The release now exists, and the policy that this upgrade removes is not the user's.
	u.shell(deploy)
	wantText(u.t, "the notes", u.shell("helm get notes $NAME"), "Whoever reaches port 2380")
	wantText(u.t, "the open ports", u.shell(openPorts), "2379")

	for _, c := range []struct {
		spec   string
		limits bool
	}{
		{"podSelector: {}", true},
		{"podSelector: {matchLabels: {app.kubernetes.io/name: other}}", false},
		{"podSelector: {matchLabels: {app.kubernetes.io/name: store, tier: data}}", true},
		{"podSelector: {}, policyTypes: [Egress]", false},
		{"podSelector: {matchExpressions: [{key: tier, operator: In, values: [web, data]}]}", true},
		{"podSelector: {matchExpressions: [{key: tier, operator: NotIn, values: [data]}]}", false},
		{"podSelector: {matchExpressions: [{key: public, operator: DoesNotExist}]}", true},
		{"podSelector: {matchLabels: {statefulset.kubernetes.io/pod-name: other-0}}", false},
		{"podSelector: {matchLabels: {statefulset.kubernetes.io/pod-name: store-0}}", true},
		{"podSelector: {matchExpressions: [{key: apps.kubernetes.io/pod-index, operator: Exists}]}", true},
		// The README asks for such a policy for a member outside the release. It must not lock out the clients.
		{"podSelector: {}, ingress: [{from: [{ipBlock: {cidr: 192.0.2.1/32}}], ports: [{port: 2380}]}]", false},
		{"podSelector: {}, ingress: [{ports: [{port: 2380}]}, {from: [{podSelector: {}}]}]", true},
		{"podSelector: {}, ingress: [{from: [{podSelector: {}}], ports: [{port: 2380}, {port: 2379}]}]", true},
	} {
		u.shell(fmt.Sprintf("kubectl replace --force -f - <<<'%sspec: {%s}'", ownPolicy, c.spec))
		if c.limits && u.shell(openPorts) != "" { // clients may rely on the open rule
			u.refused("networkPolicy.openOtherPorts=false", deploy)
			u.shell(deploy + " --set networkPolicy.openOtherPorts=true")
			wantText(u.t, "the open ports", u.shell(openPorts), "2379")
			u.shell(deploy + " --set networkPolicy.openOtherPorts=false")
		}
		u.shell(deploy)
		open := u.shell(openPorts)
		if (open == "") != c.limits {
			u.t.Errorf("beside a policy with %s, the chart opens the ports %q to everybody", c.spec, open)
		}
	}

	u.shell("helm uninstall $NAME --no-hooks")
	u.shell(deploy) // the remaining claim makes this an existing cluster
}
