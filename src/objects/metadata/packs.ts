/**
 * The records of packs. A pack is an ordinary blob that holds the content of many small objects, back to back.
 *
 * - `i/ID`: a pack. It is open while this key is at its first version, and sealed once the key is rewritten.
 * - `d/…`, `w/…`: a packed object has a pointer in place of its inline content. Every writer overwrites or deletes that
 *   key, so none needs to know about packs. In `l/`, a pointer would survive a conditional write.
 * - `t/packing`: exists once the cluster packs. One byte says whether new objects must spill.
 * - `t/sweep`: when the last sweep completed.
 *
 * A pointer is a format byte, the placement group u8, the id, and the pack's size, the offset and the length as u32.
 */
import { fromHex, fromLatin1, invariant, readU32, toHex, writeU32 } from '../../platform/base/index.ts'
import { message, repeatedField, uint64Field, type MessageCodec } from '../../protocol/etcd/index.ts'
import { SIZES } from '../../storage/blobs/index.ts'
import { STORED_BLOB, type StoredBlob } from './records.ts'

export const PACKS = 'i/'
export const packKey = ({ id }: Pick<StoredBlob, 'id'>): Uint8Array => fromLatin1(PACKS + id)
export const PACKING = 't/packing'
export const LAST_SWEEP_KEY: Uint8Array = fromLatin1('t/sweep')

/** Smaller content stays inline: a pointer would save little, and must never be as long as its content. */
export const MIN_PACKED_BYTES = 513
/** One chunk, on the servers and in a backup. */
export const MAX_PACK_BYTES: number = SIZES.chunkBytes

/** Also decodes as a blob list, so that backups treat a pack like any other blob. */
export type PackRecord = { readonly blobs: readonly StoredBlob[]; readonly createdMs: number }

export const PACK_RECORD: MessageCodec<PackRecord> = message('Pack', {
  blobs: repeatedField(1, STORED_BLOB),
  createdMs: uint64Field(3),
})

export type PackPointer = { readonly pack: StoredBlob; readonly offset: number; readonly length: number }

export const POINTER_BYTES = 30
const FORMAT = 0xf1
const AT = { group: 1, id: 2, sizeBytes: 18, offset: 22, length: 26 } as const

const isInBounds = ({ pack, offset, length }: PackPointer): boolean =>
  length >= MIN_PACKED_BYTES && offset + length <= pack.sizeBytes && pack.sizeBytes <= MAX_PACK_BYTES

export function encodePointer(pointer: PackPointer): Uint8Array {
  const { pack, offset, length } = pointer
  const id = fromHex(pack.id)
  invariant(id?.length === AT.sizeBytes - AT.id && isInBounds(pointer), 'pointer-in-pack', () =>
    JSON.stringify(pointer),
  )
  const bytes = new Uint8Array(POINTER_BYTES)
  bytes[0] = FORMAT
  bytes[AT.group] = pack.group
  bytes.set(id, AT.id)
  writeU32(bytes, AT.sizeBytes, pack.sizeBytes)
  writeU32(bytes, AT.offset, offset)
  writeU32(bytes, AT.length, length)
  return bytes
}

/** Decodes what looks like a pointer. An object of 30 bytes can look the same: only its head tells them apart. */
export function decodePointer(value: Uint8Array): PackPointer | undefined {
  if (value.length !== POINTER_BYTES || value[0] !== FORMAT) return undefined
  const id = toHex(value.subarray(AT.id, AT.sizeBytes))
  const pack = { group: value[AT.group] as number, id, sizeBytes: readU32(value, AT.sizeBytes) }
  const pointer = { pack, offset: readU32(value, AT.offset), length: readU32(value, AT.length) }
  return isInBounds(pointer) ? pointer : undefined
}

/** The pointer in the content key of an object whose head says `sizeBytes`. Undefined if the value is its content. */
export function pointerIn(value: Uint8Array, sizeBytes: number): PackPointer | undefined {
  const pointer = decodePointer(value)
  return pointer?.length === sizeBytes ? pointer : undefined
}

/** `spilling`: the leader cannot take more inline content for now. */
export type PackingState = 'off' | 'packing' | 'spilling'

export const encodePackingState = (state: Exclude<PackingState, 'off'>): Uint8Array =>
  Uint8Array.of(state === 'spilling' ? 1 : 0)
export const decodePackingState = (value: Uint8Array | undefined): PackingState =>
  value === undefined ? 'off' : value[0] === 0 ? 'packing' : 'spilling'
