# Runs on the host, in a chroot of the unpacked packages, and does what their maintainer scripts would have done.
ldconfig
rm -r /etc/apt/apt.conf.d/70debconf /etc/init.d # They need programs that the image lacks.
rm -r /var/run
ln -s /run /var/run
touch /var/lib/dpkg/status
for program in ip{,6}tables{,-save,-restore}; do
	ln -s xtables-nft-multi "/usr/sbin/$program"
done
install -m 0640 /usr/share/ufw/iptables/*.rules /usr/share/ufw/ufw.conf /etc/ufw
ln -s org.fedoraproject.FirewallD1.server.policy.choice /usr/share/polkit-1/actions/org.fedoraproject.FirewallD1.policy
echo 'u haproxy' >/usr/lib/sysusers.d/haproxy.conf

# udev must keep the lab's interface names. Its rules for other devices would only cost time.
sed -i '/Names\?Policy/d' /usr/lib/systemd/network/99-default.link
find /usr/lib/udev/rules.d -type f ! -name '*-net-*' ! -name '*-nm-*' ! -name 99-systemd.rules -delete
