{{- /*
Helm succeeds once this pod has seen the cluster commit an entry, with the authentication that the values ask for. An
installation may have to restore a large store. An upgrade's pod must end before Helm gives up and rolls back.
*/}}
{{- if not (include "sluice.whyNoWait" .) }}
{{- $auth := .Values.auth }}
{{- $seconds := include "sluice.live" . | fromJson | empty | ternary (empty .Values.restore.from | ternary 3600 86400) 240 }}
{{- /* A pod that a failed attempt has left must be replaced, or it could still enable authentication. */}}
{{- $name := or $auth.rootSecret (lookup "v1" "Pod" .Release.Namespace (print (include "sluice.name" .) "-auth")) | empty | ternary "quorum" "auth" }}
{{- include "sluice.hook" (list . $name "post-install,post-upgrade" 2 $seconds) }}
  restartPolicy: OnFailure
  containers:
    {{- include "sluice.task" (list . (empty $auth.createRoot | ternary "wait" "add-root")) | nindent 4 }}
    - name: etcdctl
      command: [etcdctl, --dial-timeout=1m, --command-timeout=1m, auth, {{ empty $auth.rootSecret | ternary "status" "enable" }}]
      {{- include "sluice.client" . | nindent 6 }}
  volumes:
    - {name: data, emptyDir: {}}
    {{- include "sluice.volumes" . | nindent 4 }}
{{- end }}
