"""A client with a session of requests for each URL. clients_test.go describes its input and output."""

import os
import sys
import threading
import time

import requests


def repeat(url):
    session = requests.Session()
    while True:
        begin = time.monotonic()
        try:
            status = session.get(url, timeout=int(os.environ["TIMEOUT"])).status_code
        except requests.RequestException:
            status = 0
        os.write(1, f"{url} {status}\n".encode())  # one write, so that the lines of threads do not mix
        time.sleep(max(0, begin + 1 - time.monotonic()))


for line in sys.stdin:
    threading.Thread(target=repeat, args=[line.strip()], daemon=True).start()
