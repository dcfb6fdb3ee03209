#!/host/busybox sh
printf 'Content-Type: text/plain\r\n\r\n'
exec /host/busybox wget -qO- "http://db:81$PATH_INFO"
