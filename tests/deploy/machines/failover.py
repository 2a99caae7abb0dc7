"""S3 client that avoids a restarting gateway, as a load balancer would."""

from typing import Any

from botocore.exceptions import ClientError, ConnectionError, HTTPClientError

# Reasons of a 503 that concern only the gateway which sends it.
OWN_REASONS = ("starting", "stopping")


class Failover:
    """Sends each call to the first of `clients` whose gateway is in service. All other errors are passed on."""

    def __init__(self, clients: list[Any]) -> None:
        self.clients = clients
        self.exceptions = clients[0].exceptions

    def __getattr__(self, operation: str) -> Any:
        def call(**arguments: Any) -> Any:
            *others, last = self.clients
            for s3 in others:
                try:
                    return getattr(s3, operation)(**arguments)
                except ConnectionError, HTTPClientError:
                    continue
                except ClientError as error:
                    if error.response["ResponseMetadata"]["HTTPHeaders"].get("x-cairn-reason") not in OWN_REASONS:
                        raise
            return getattr(last, operation)(**arguments)

        return call
