# shellcheck shell=bash
# The main server of a pair reboots with rota-drain@, and without.
. ./pair.sh

# reboot_main TEXT keeps web1 away for long enough that a failover is told.
reboot_main() {
	rm -f /tmp/enough
	client >/tmp/requests &
	local client=$!
	eventually web1 cat /tmp/requests
	shut_down web1
	sleep 100
	boot web1
	eventually web1 tail -n 1 /tmp/requests
	sleep 90 # for late messages, and for the end of deciding alone
	touch /tmp/enough
	wait $client
	echo "RESULT reboot $1: $(requests lost) of $(requests '.*') requests lost, $(requests web2) served by the standby," \
		"$(messages) messages, shutdown in $took s"
	(($(requests web2) > 0)) || fail 'the standby has served no request'
}

step 'with the unit, no request is lost and no message is sent'
reboot_main 'with the unit'
unit_log web1
(($(requests lost) == 0 && $(messages) == 0)) || fail 'somebody has noticed the reboot'
[[ $(on web1 rota get overrides) != *reboot* ]] || fail 'the drain has not ended'

step 'without the unit, requests are lost and a message is sent'
on web1 systemctl disable --now rota-drain@192.0.2.10
reboot_main 'without the unit'
(($(requests lost) > 0 && $(messages) > 0)) || fail 'nobody has noticed the reboot, so the test proves nothing'

step 'of two servers that reboot at once, exactly one is drained, and the other waits for it'
on web1 systemctl enable --now rota-drain@192.0.2.10
forget_log web1
forget_log web2
shut_down web1 &
shut_down web2
wait $!
{ unit_log web1 && unit_log web2; } | tee /tmp/both
drained=$(grep -c '^draining' /tmp/both || true)
((drained == 1)) || fail "$drained servers were drained"
waiting=$(grep -c '^waiting for .* to return from its reboot' /tmp/both || true)
((waiting == 1)) || fail "$waiting servers have waited"
forget_log web1 # the start before the shutdown has also said what a shutdown would do
forget_log web2
boot web1
boot web2
eventually 'a shutdown would .*' unit_log web1
eventually 'a shutdown would .*' unit_log web2
[[ $(on web1 rota get overrides) != *reboot* ]] || fail 'the drain has not ended'
eventually 192.0.2.10 addresses www.example.org 192.0.2.53
