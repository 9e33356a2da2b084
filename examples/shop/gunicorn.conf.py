"""Gunicorn settings. There is one worker process, so that a scrape sees all requests."""

import os

wsgi_app = "app:app"
bind = f"{os.environ['HOST']}:{os.environ['PORT']}"
threads = 8
worker_tmp_dir = "/dev/shm"
# Its default path is shared by all replicas on a machine.
control_socket_disable = True
