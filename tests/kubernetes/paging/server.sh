# An application on BusyBox httpd. It fails every request if $STATUS is 500 or /site/failing exists,
# and its readiness probe while /site/ready is missing.
mkdir -p /site/cgi-bin && cd /site/cgi-bin || exit
touch ../ready ../200 ../500
script() { { echo '#!/bin/sh'; cat; } >"$1" && chmod +x "$1"; }

script work <<'END'
[ -e ../failing ] && STATUS=500
echo >>"../${STATUS:=200}"
printf 'Status: %s Done\r\n\r\n' "$STATUS"
END
script metrics <<'END'
printf 'Content-Type: text/plain\r\n\r\n'
for status in 200 500; do
    count=$(wc -l <../$status)
    labels="http_route=\"/work\",http_response_status_code=\"$status\""
    echo "http_server_request_duration_seconds_count{$labels} $count"
    echo "http_server_request_duration_seconds_bucket{$labels,le=\"0.5\"} $count"
    echo "http_server_request_duration_seconds_bucket{$labels,le=\"+Inf\"} $count"
done
END
exec httpd -f -p "$PORT" -h /site
