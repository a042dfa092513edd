/** CRC-32C (Castagnoli, reflected), which etcd uses for its keys and S3 for objects. */

const TABLE: Readonly<Uint32Array> = Uint32Array.from({ length: 256 }, (_, byte) => {
  let value = byte
  for (let bit = 0; bit < 8; bit++) value = value & 1 ? (value >>> 1) ^ 0x82f63b78 : value >>> 1
  return value
})

/** Computes the checksum of `bytes`. To continue an earlier checksum, pass it as `seed`. */
export function crc32c(bytes: Uint8Array, seed: number = 0): number {
  let crc = ~seed
  for (let at = 0; at < bytes.length; at++) crc = (crc >>> 8) ^ (TABLE[(crc ^ (bytes[at] as number)) & 0xff] as number)
  return ~crc >>> 0
}
