#!/bin/sh
# A client with one curl for each URL, which keeps libcurl's connection and cache. clients_test.go describes its input and output.
while read -r url; do
	stdbuf -oL curl -q --silent --rate 1/s --max-time "$TIMEOUT" --write-out "$url %{http_code}\n" "$url?[1-100000]" &
done
