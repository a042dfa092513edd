/**
 * Creates many objects and versions by writing their metadata directly into the object metadata space, in batched
 * transactions. A million S3 puts would take hours on a small machine.
 */
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { fromHex, latin1, SkeinError, utf8 } from '../../src/platform/base/index.ts'
import { Skein } from '../../src/index.ts'
import { rootToken } from '../../src/cluster/member/index.ts'
import { OBJECT_METADATA_SPACE, SPACE_METADATA } from '../../src/protocol/wire/index.ts'
import { inParallel } from '../operations/row.ts'
import { putOp, encodeObjectHead, headKey, type UnversionedHead } from '../../src/objects/metadata/index.ts'

const PER_TXN = 128
const WIDTH = 16

/** `directory` contains the cluster key. */
export type Filled = { readonly endpoints: readonly string[]; readonly directory: string }

/** The metadata of each synthetic object. */
export const HEAD: UnversionedHead = {
  sizeBytes: 1,
  etag: '93b885adfe0da089cdf634904fd59f71',
  modifiedMs: Date.now(),
  fields: [{ name: 'content-type', value: 'text/plain' }],
  invocation: '',
}

export async function fillNames(
  filled: Filled,
  bucket: string,
  names: number,
  nameOf: (i: number) => string,
): Promise<void> {
  const head = encodeObjectHead(HEAD)
  await fillRecords(filled, names, (i) => [headKey(bucket, latin1(utf8(nameOf(i)))), head])
}

export async function fillRecords(
  { endpoints, directory }: Filled,
  count: number,
  recordOf: (i: number) => readonly [key: Uint8Array, value: Uint8Array],
): Promise<void> {
  const key = fromHex(readFileSync(join(directory, 'cluster-key'), 'utf8').trim())
  if (key === undefined) throw new Error(`${directory} has no cluster key`)
  const token = rootToken({ clock: { wallMs: () => Date.now() } }, key)
  const metadata = { token, [SPACE_METADATA]: OBJECT_METADATA_SPACE }
  const client = Skein.connect({ endpoints, metadata, timeoutMs: 60_000 })
  try {
    await inParallel(Math.ceil(count / PER_TXN), WIDTH, async (txn) => {
      const from = txn * PER_TXN
      const success = Array.from({ length: Math.min(PER_TXN, count - from) }, (_, i) => putOp(...recordOf(from + i)))
      await untilKnown(() => client.txn({ compare: [], success, failure: [] }, { timeoutMs: 60_000 }))
    })
  } finally {
    client.close()
  }
}

/** Retries on an unknown outcome, which a busy machine causes. The writes are idempotent. */
async function untilKnown(write: () => Promise<unknown>): Promise<void> {
  for (let isKnown = false; !isKnown;)
    isKnown = await write().then(
      () => true,
      (error: unknown) => {
        if (error instanceof SkeinError && error.code === 'outcome-unknown') return false
        throw error
      },
    )
}
