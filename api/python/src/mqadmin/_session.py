"""The session in which a producer publishes each job once, from one link to the next."""

import logging
import secrets
import threading
import time

import grpc

from mqadmin._errors import Error, UnconfirmedError
from mqadmin._lanes import LANE_JOBS, Lanes
from mqadmin._link import Link
\1, read_job_id