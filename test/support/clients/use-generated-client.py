"""Uses a node through the package that openapi-python-client has generated from its /openapi.json.

Usage: python3 use-generated-client.py URL TOKEN, with the package cask_client on PYTHONPATH.
"""

import hashlib
import io
import json
import sys

from cask_client import AuthenticatedClient
from cask_client.api.default import (
    delete_blob,
    get_blob,
    get_object,
    get_status,
    head_object,
    list_blobs,
    list_objects,
    list_orphans,
    post_object,
    put_object,
    store_blob,
)
from cask_client.models import PostObjectBody
from cask_client.types import File

client = AuthenticatedClient(base_url=sys.argv[1], token=sys.argv[2])
CONTENT = bytes(range(256)) * 1000


def body():
    return File(payload=io.BytesIO(CONTENT))


def check_blobs():
    key = store_blob.sync(client=client, body=body()).key
    assert key == "sha1:" + hashlib.sha1(CONTENT).hexdigest()
    assert [blob.key for blob in list_blobs.sync(client=client).blobs] == [key]
    assert get_blob.sync(key, client=client).payload.read() == CONTENT

    delete_blob.sync(key, client=client)
    assert store_blob.sync_detailed(client=client, body=body()).status_code == 410
    delete_blob.sync(key, client=client, lift="")
    assert store_blob.sync(client=client, body=body()).key == key


def check_objects():
    name = "reports/R&D ü.bin"
    assert put_object.sync("docs", name, client=client, body=body()).size == len(CONTENT)
    assert [entry.name for entry in list_objects.sync("docs", client=client).files] == [name]
    assert get_object.sync("docs", name, client=client).payload.read() == CONTENT
    assert list_objects.sync("docs", client=client, versions="").files[0].version_id

    assert get_object.sync("docs", "missing", client=client).error.code == "NOT_FOUND"
    assert head_object.sync_detailed("docs", "missing", client=client).status_code == 404


def check_multipart_upload():
    upload = post_object.sync("docs", "large", client=client, uploads="").upload
    part = put_object.sync("docs", "large", client=client, body=body(), upload=upload, part=1)
    post_object.sync("docs", "large", client=client, upload=upload, body=PostObjectBody(parts=[part.sha1]))
    assert get_object.sync("docs", "large", client=client).payload.read() == CONTENT


def check_operations():
    assert get_status.sync(client=client, notices="").node.writeable
    lines = list_orphans.sync_detailed(client=client).content.splitlines()
    assert "done" in json.loads(lines[-1])


check_blobs()
check_objects()
check_multipart_upload()
check_operations()
