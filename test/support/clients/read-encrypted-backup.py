"""Prints an object of the newest snapshot in an encrypted folder, by the rules of docs/internals/formats.md.

Usage: CASK_BACKUP_PASSWORD=... python3 read-encrypted-backup.py FOLDER BUCKET KEY. Needs `pip install tink cryptography`.
"""
import gzip, hashlib, io, json, os, pathlib, sys, unicodedata

import tink
from cryptography.hazmat.primitives import hashes, keywrap
from cryptography.hazmat.primitives.kdf.hkdf import HKDF
from tink import secret_key_access, streaming_aead
from tink.proto import aes_gcm_hkdf_streaming_pb2, common_pb2, tink_pb2


def decrypt(key, message, associated_data):
    params = dict(ciphertext_segment_size=65536, derived_key_size=32, hkdf_hash_type=common_pb2.SHA256)
    value = aes_gcm_hkdf_streaming_pb2.AesGcmHkdfStreamingKey(params=params, key_value=key).SerializeToString()
    data = dict(type_url='type.googleapis.com/google.crypto.tink.AesGcmHkdfStreamingKey', value=value, key_material_type='SYMMETRIC')
    keys = tink_pb2.Keyset(primary_key_id=1, key=[dict(key_data=data, key_id=1, status='ENABLED', output_prefix_type='RAW')])
    cipher = tink.proto_keyset_format.parse(keys.SerializeToString(), secret_key_access.TOKEN).primitive(streaming_aead.StreamingAead)
    return cipher.new_decrypting_stream(io.BytesIO(message), associated_data.encode()).read()


streaming_aead.register()
folder = pathlib.Path(sys.argv[1])
bucket, object_key = sys.argv[2:]

key_file = json.loads((folder / 'cask-key/key.json').read_text())
password = unicodedata.normalize('NFC', os.environ['CASK_BACKUP_PASSWORD'].strip()).encode()
password_key = hashlib.scrypt(password, salt=bytes.fromhex(key_file['salt']), n=32768, r=8, p=3, dklen=32, maxmem=2**26)
backup_key = decrypt(password_key, bytes.fromhex(key_file['key']), 'cask backup key')
names_key = HKDF(hashes.SHA256(), 32, salt=None, info=b'cask backup names').derive(backup_key)

newest = max(folder.glob('snapshots/[0-9]*.sealed'))
snapshot = gzip.decompress(decrypt(backup_key, newest.read_bytes(), f'cask backup file snapshots/{newest.stem}'))
objects = (line for line in map(json.loads, snapshot.splitlines()) if 'file' in line)
wanted = next(line for line in objects if line['file']['bucket'] == bucket and line['file']['name'] == object_key)

for digest, _size in wanted['contents']:
    name = keywrap.aes_key_wrap_with_padding(names_key, bytes.fromhex(digest)).hex()
    message = (folder / f'contents/{name[:2]}/{name}.sealed').read_bytes()
    sys.stdout.buffer.write(decrypt(backup_key, message, f'cask backup file contents/{digest[:2]}/{digest}'))
