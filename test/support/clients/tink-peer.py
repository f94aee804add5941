"""Reads a key and ciphertexts in Base64, one on each line. Prints each plaintext, and its encryption by Tink."""
import base64, io, sys
import tink
from tink import secret_key_access, streaming_aead
from tink.proto import aes_gcm_hkdf_streaming_pb2, common_pb2, tink_pb2

secret, *messages = map(base64.b64decode, sys.stdin.read().split())
params = dict(ciphertext_segment_size=65536, derived_key_size=32, hkdf_hash_type=common_pb2.SHA256)
value = aes_gcm_hkdf_streaming_pb2.AesGcmHkdfStreamingKey(params=params, key_value=secret).SerializeToString()
data = dict(type_url='type.googleapis.com/google.crypto.tink.AesGcmHkdfStreamingKey', value=value, key_material_type='SYMMETRIC')
keys = tink_pb2.Keyset(primary_key_id=1, key=[dict(key_data=data, key_id=1, status='ENABLED', output_prefix_type='RAW')])
streaming_aead.register()
cipher = tink.proto_keyset_format.parse(keys.SerializeToString(), secret_key_access.TOKEN).primitive(streaming_aead.StreamingAead)


class Kept(io.BytesIO):
    def close(self):
        pass


for message in messages:
    plain = cipher.new_decrypting_stream(io.BytesIO(message), b'cask content').read()
    with cipher.new_encrypting_stream(own := Kept(), b'cask content') as stream:
        stream.write(plain)
    print(base64.b64encode(plain).decode(), base64.b64encode(own.getvalue()).decode(), sep=',')
