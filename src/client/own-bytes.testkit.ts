/** Checks that results share no memory. */
import assert from 'node:assert/strict'

/** Moves the buffer, as a byte stream does. */
export const transfer = (bytes: Uint8Array): Uint8Array =>
  structuredClone(bytes, { transfer: [bytes.buffer as ArrayBuffer] })

function* bytesIn(value: unknown, path: string): Generator<readonly [string, Uint8Array]> {
  if (value instanceof Uint8Array) yield [path, value]
  else if (typeof value === 'object' && value !== null)
    for (const [name, field] of Object.entries(value)) yield* bytesIn(field, `${path}.${name}`)
}

/** Each result must have bytes, and each array in it must fill a buffer that no other has. */
export function assertOwnBuffers(results: Readonly<Record<string, unknown>>): void {
  const owners = new Map<ArrayBufferLike, string>()
  for (const [name, result] of Object.entries(results)) {
    const found = [...bytesIn(result, name)]
    assert.ok(found.length > 0, `${name} has no bytes`)
    for (const [path, { buffer, byteLength }] of found) {
      assert.equal(byteLength, buffer.byteLength, `${path} is a view of a larger buffer`)
      assert.equal(owners.get(buffer), undefined, `${path} shares its buffer`)
      owners.set(buffer, path)
    }
  }
}
