/** Object content for the object storage benchmark. */

export const MIB = 1_048_576
/** The size limit of one `getRandomValues` call. */
const DRAWN_BYTES = 65_536

/** Returns incompressible bytes. */
export function contentOf(sizeBytes: number): Uint8Array {
  const bytes = new Uint8Array(sizeBytes)
  for (let at = 0; at < sizeBytes; at += DRAWN_BYTES) crypto.getRandomValues(bytes.subarray(at, at + DRAWN_BYTES))
  return bytes
}
