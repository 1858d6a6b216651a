# Gives the production page's addresses to the guest (m1), and to the network namespaces m2 and m3.
set -e
ip link add site type bridge
ip address add 10.0.0.1/24 dev site
ip link set site up
for n in 2 3; do
  ip netns add m$n
  ip link add m$n master site up type veth peer name eth0 netns m$n
  ip -n m$n -batch - <<END
address add 10.0.0.$n/24 dev eth0
link set eth0 up
link set lo up
END
done
