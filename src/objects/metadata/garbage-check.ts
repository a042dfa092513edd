/** Lab check of what a transaction hands to the garbage collector, which deletes blobs without looking for references. */
import { invariant, latin1 } from '../../platform/base/index.ts'
import type { RequestOp } from '../../protocol/etcd/index.ts'
import { BLOB_LISTS, decodeBlobList, GARBAGE, type StoredBlob } from './records.ts'
import { VERSION_BLOB_LISTS } from './versions.ts'

/** Asserts that the operations free no blob that they also give to an object. Nested branches are checked apart. */
export function checkFreedBlobs(operations: readonly RequestOp[]): void {
  const listed = new Set<string>()
  const freed: StoredBlob[] = []
  for (const operation of operations) {
    if (operation.type === 'txn')
      for (const branch of [operation.txn.success, operation.txn.failure]) checkFreedBlobs(branch)
    if (operation.type !== 'put') continue
    const { key, value } = operation.put
    const name = latin1(key)
    if (name.startsWith(GARBAGE)) freed.push(...checkGarbageEntry(key, value))
    if (name.startsWith(BLOB_LISTS) || name.startsWith(VERSION_BLOB_LISTS))
      for (const { id } of blobsIn(key, value)) listed.add(id)
  }
  for (const { id } of freed) invariant(!listed.has(id), 'freed-blob-unlisted', id)
}

/**
 * Asserts that a garbage entry's key ends with its first blob's id, so that it replaces no other; a restore puts its
 * pin before that. Returns the entry's blobs.
 */
export function checkGarbageEntry(key: Uint8Array, value: Uint8Array): readonly StoredBlob[] {
  const blobs = blobsIn(key, value)
  const [first] = blobs
  invariant(first !== undefined && latin1(key).endsWith(`/${first.id}`), 'garbage-named-by-blob', latin1(key))
  return blobs
}

function blobsIn(key: Uint8Array, value: Uint8Array): readonly StoredBlob[] {
  const list = decodeBlobList(value)
  invariant(list.ok, 'blob-list-decodes', latin1(key))
  return list.value.blobs
}
