"""The exceptions that this package raises."""

from collections.abc import Mapping, Sequence
from typing import cast

import grpc
from google.rpc import error_details_pb2, status_pb2


class Error(Exception):
    """A failure with a gRPC status code. `reason` and `metadata` are empty unless it comes from a broker."""

    def __init__(self, code: grpc.StatusCode, message: str, reason: str = "", metadata: Mapping[str, str] | None = None) -> None:
        super().__init__(code, message)
        self.code = code
        self.message = message
        self.reason = reason
        self.metadata = dict(metadata or {})

    def __str__(self) -> str:
        return self.message

    @staticmethod
    def from_rpc(error: grpc.RpcError) -> Error:
        """Convert the error of a call to a generated service, which has the reason only in encoded form."""
        info = error_details_pb2.ErrorInfo()
        for key, value in cast(Sequence[tuple[str, bytes]], error.trailing_metadata() or ()):
            if key == "grpc-status-details-bin":
                for detail in status_pb2.Status.FromString(value).details:
                    detail.Unpack(info)
        return Error(error.code(), error.details() or error.code().name, info.reason, info.metadata)


class UnconfirmedError(Error):
    """The job may have been stored. After any other error of a producer, it was not stored."""

    @staticmethod
    def wrap(cause: Error) -> UnconfirmedError:
        """Return the error of a job that was on its way when `cause` happened."""
        return UnconfirmedError(cause.code, f"the job may have been stored: {cause}", cause.reason, cause.metadata)


class BatchError(Exception):
    """Some jobs of a batch have failed. `results` has the ID or the error of each job."""

    def __init__(self, results: Sequence[str | Error]) -> None:
        super().__init__(results)
        self.results = list(results)

    def __str__(self) -> str:
        errors = [result for result in self.results if isinstance(result, Error)]
        return f"{len(errors)} of {len(self.results)} jobs have failed; the first error is: {errors[0]}"
