import { createCRC32, createCRC64, type IHasher } from "hash-wasm";

/**
 * A CRC of 32 or 64 bits in WebAssembly, which costs less than MD5. aws-cli 2 sends such a checksum with
 * each upload. All checksums of one kind share an instance, because making one takes half a millisecond.
 */
export class CrcKind {
  /** The generator polynomial, in reversed bit order. */
  readonly polynomial: bigint;
  readonly bytes: 4 | 8;
  private readonly loading: Promise<IHasher>;
  private loaded: IHasher | undefined;

  constructor(polynomial: bigint, bytes: 4 | 8) {
    this.polynomial = polynomial;
    this.bytes = bytes;
    const creating = bytes === 8 ? createCRC64(polynomial.toString(16)) : createCRC32(Number(polynomial));
    this.loading = creating.then((instance) => (this.loaded = instance));
  }

  readonly create = () => {
    let state: Uint8Array | undefined;
    /** Holds input until the WebAssembly module has loaded, in the first milliseconds of the process. */
    const early: Uint8Array[] = [];
    const resume = (instance: IHasher) => {
      if (state) instance.load(state);
      else instance.init();
      for (const bytes of early.splice(0)) instance.update(bytes);
      return instance;
    };
    return {
      update: (bytes: Uint8Array) => {
        if (this.loaded) state = resume(this.loaded).update(bytes).save();
        else early.push(Uint8Array.from(bytes)); // the caller reuses its buffer
      },
      digest: async () => resume(await this.loading).digest("binary"),
    };
  };
}
