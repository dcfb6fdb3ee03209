#!/bin/bash
# check-report.sh FILE KEY
set -euo pipefail
export LC_ALL=C
file=$1 key=$2 dir=$(mktemp -d)
[ ! -f "$key" ] || key=$(tr -d '\r' <"$key")
trap 'rm -r "$dir"' EXIT
sha() { sha256sum | cut -c1-64; }
bytes() { printf "$(sed 's/../\\x&/g')"; } # of hexadecimal digits

# The last comment has the signed text, an empty line, and the signature.
size=$(grep -ab '^<!--$' "$file" | tail -n 1 | cut -d: -f1)
tail -c +$((size + 6)) "$file" >"$dir/seal"
sed '/^$/,$d' "$dir/seal" >"$dir/text"
sed -n 's/^— [^ ]* //p' "$dir/seal" | head -n 1 | base64 -d | tail -c +5 >"$dir/signature"
{ echo 302a300506032b6570032100 | bytes; cut -d+ -f3- <<<"$key" | base64 -d | tail -c +2; } >"$dir/key"
openssl pkeyutl -verify -pubin -keyform DER -inkey "$dir/key" -rawin -in "$dir/text" -sigfile "$dir/signature"
grep -qx "page $(head -c "$size" "$file" | sha)" "$dir/text" || { echo "the page was changed"; exit 1; }

# Each record leads to the root of the checkpoint, as RFC 9162 (2.1.3.2) says.
{ read -r log; read -r records; read -r root; } < <(printf %b "$(grep -o '"checkpoint":"[^"]*"' "$file" | cut -d'"' -f4)")
root=$(base64 -d <<<"$root" | od -An -v -tx1 | tr -d ' \n')
checked=0
while read -r line; do
  seq=${line#*:} && seq=${seq%%,*}
  case $line in
    *'"raw":'*) raw=${line#*'"raw":"'}; hash=$({ printf '\0'; base64 -d <<<"${raw%%\"*}"; } | sha) ;;
    *) hash=${line#*'"leaf":"'}; hash=${hash%%\"*} ;;
  esac
  at=$((seq - 1)) last=$((records - 1))
  for next in $(grep -o '[0-9a-f]\{64\}' <<<"${line#*'"path":'}" || true); do
    if ((at % 2 == 1 || at == last)); then
      hash=$(echo "01$next$hash" | bytes | sha)
      while ((at % 2 == 0 && at > 0)); do at=$((at / 2)) last=$((last / 2)); done
    else
      hash=$(echo "01$hash$next" | bytes | sha)
    fi
    at=$((at / 2)) last=$((last / 2))
  done
  [ "$hash" = "$root" ] && [ "$last" = 0 ] || { echo "record $seq is not in the log"; exit 1; }
  checked=$((checked + 1))
done < <(grep '^{"seq":' "$file")
echo "$checked records are in the log $log of $records records"
