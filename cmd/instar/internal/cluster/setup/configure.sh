# Prints facts about the configuration $1 as lines "NAME VALUE", and changes nothing. $2 is the state of its trials.
echo "stamp $(date -r "$1" +%s.%N)"
echo "mode $(stat -L -c %a "$1")"
echo "config $(base64 -w 0 "$1")"
[ ! -e "$2" ] || echo "trials $(base64 -w 0 "$2")"
if instard -h | grep -q '^ *try '; then echo "tries yes"; fi
echo "arguments $(tr '\0' ' ' 2>/dev/null <"/proc/$(systemctl show -p MainPID --value instard)/cmdline")"
