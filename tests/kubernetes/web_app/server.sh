# An application on BusyBox httpd. It fails every request if $STATUS is 500, and every scrape if
# $METRICS_STATUS is.
mkdir -p /site/cgi-bin && cd /site/cgi-bin || exit
: >../index.html
: >../requests
script() { { echo '#!/bin/sh'; cat; } >"$1" && chmod +x "$1"; }

script work <<'END'
echo >>../requests
printf 'Status: %s Done\r\n\r\n' "${STATUS:-200}"
END
script metrics <<'END'
printf 'Status: %s Done\r\nContent-Type: text/plain\r\n\r\n' "${METRICS_STATUS:-200}"
count=$(wc -l <../requests)
echo "http_server_request_duration_seconds_count{http_response_status_code=\"${STATUS:-200}\"} $count"
echo "http_server_request_duration_seconds_bucket{le=\"0.5\"} $count"
END
# The image has redis-cli under the name quorate-cache.
script visit <<'END'
printf 'Content-Type: text/plain\r\n\r\n'
echo "$GREETING $(quorate-cache -u "$REDIS_URL" --cacert "$REDIS_CA_FILE" incr visits)"
END
exec httpd -f -p "$PORT" -h /site
