/**
 * Pauses the queues of a backup before it is restored, by writing a copy with one more revision. So on every path of a
 * restore, a queue is paused before a worker can see its jobs. The copy depends only on the backup, so a repeated
 * restore resumes, and it has another digest, so a restore cannot resume without the pauses.
 */
import { pauserIn, withRestorePause } from '../../client/index.ts'
import { latin1, spaceId } from '../../platform/base/index.ts'
import type { World } from '../../platform/world/index.ts'
import type { KeyValue } from '../../protocol/etcd/index.ts'
import { createBackupEncoder, type BackupPair } from '../../protocol/wire/index.ts'
import { appendRevision, liveRecordOf } from '../../storage/mvcc/index.ts'
import type { SavedSpaces, WithScratchFile } from './saved-spaces.ts'
import { describeBackup, readPairs, rejectIfReplaced, type SpaceBackup } from './space-backup.ts'

const BLOCK_BYTES = 1024 * 1024

export function withQueuesPaused(world: World, saved: SavedSpaces, withScratchFile: WithScratchFile): SavedSpaces {
  const withFile: SavedSpaces['withFile'] = async (name, use, onProgress) =>
    saved.withFile(
      name,
      async (path, etcd) => {
        const file = await describeBackup(world, path)
        const puts = await pausesFor(world, file)
        if (puts.length === 0) return use(path, etcd)
        return withScratchFile(withPuts(world, file, puts), async (copy) => use(copy, etcd))
      },
      onProgress,
    )
  return { ...saved, pausesQueues: true, withFile }
}

/** The new settings of the queues that can be paused and are not, in key order. */
async function pausesFor(world: World, file: SpaceBackup): Promise<readonly BackupPair[]> {
  const keys = file.backlog.filter(({ pausedBy }) => pausedBy === undefined).map(({ settingsKey }) => settingsKey)
  if (keys.length === 0) return []
  const settings = new Map(keys.map((key) => [latin1(key), withRestorePause(undefined)]))
  const pausedFrom = ({ value, lease }: KeyValue): Uint8Array | undefined =>
    lease === 0n && pauserIn(value) === undefined ? withRestorePause(value) : undefined
  const read = await readPairs(world, file.path, (pairs) => {
    for (const { key, value } of pairs) {
      const live = liveRecordOf(key, value)
      if (live?.type === 'pair' && settings.has(latin1(live.pair.key)))
        settings.set(latin1(live.pair.key), pausedFrom(live.pair))
    }
  })
  rejectIfReplaced(file, read)
  return keys.flatMap((key) => {
    const value = settings.get(latin1(key))
    return value === undefined ? [] : [{ key, value }]
  })
}

async function* withPuts(world: World, file: SpaceBackup, puts: readonly BackupPair[]): AsyncGenerator<Uint8Array> {
  const revision = file.summary.revision + 1
  const encoder = createBackupEncoder(world)
  const appended = appendRevision(spaceId(file.summary.space), revision, puts)
  let block: BackupPair[] = []
  let blockBytes = 0
  const fullBlocks = function* (records: readonly BackupPair[]): Generator<Uint8Array> {
    for (const record of records) {
      if (blockBytes >= BLOCK_BYTES) {
        yield encoder.block(block)
        block = []
        blockBytes = 0
      }
      block.push(record)
      blockBytes += record.key.length + record.value.length
    }
  }
  yield encoder.header({ ...file.summary, revision })
  for await (const pairs of batchesOf(world, file)) yield* fullBlocks(pairs.flatMap((pair) => appended.take(pair)))
  yield* fullBlocks(appended.finish())
  yield encoder.block(block)
  yield encoder.end()
}

type Batch = { readonly pairs: readonly BackupPair[]; readonly onTaken: () => void }

/** Reads a batch only when the consumer has taken the one before. */
async function* batchesOf(world: World, file: SpaceBackup): AsyncGenerator<readonly BackupPair[]> {
  let deliver: (batch: Batch) => void = () => {}
  let current: Batch | undefined
  let isAbandoned = false
  const nextBatch = async (): Promise<Batch> => new Promise((resolve) => (deliver = resolve))
  let next = nextBatch()
  const reading = readPairs(world, file.path, async (pairs) => {
    if (!isAbandoned) await new Promise<void>((onTaken) => deliver({ pairs, onTaken }))
  })
  // Unlike a race with `reading` for each batch, one reaction retains no batch.
  const end = (): void => deliver({ pairs: [], onTaken: () => {} })
  void reading.then(end, end)
  try {
    for (current = await next; current.pairs.length > 0; current = await next) {
      yield current.pairs
      next = nextBatch()
      current.onTaken()
    }
  } finally {
    isAbandoned = true
    current?.onTaken()
  }
  rejectIfReplaced(file, await reading)
}
