/** A simulated `skein notary run` that is killed now and then, and the checks of what it has signed. */
import { type Client, connectClient } from '../../client/index.ts'
import {
  beginTree,
  follow,
  type Journal,
  oldestRevision,
  openJournal,
  readTreeMetadata,
} from '../../ops/notary/index.ts'
import { hashOfChange, noteKey } from '../../ops/proof/index.ts'
import { crc32, SkeinError, utf8 } from '../../platform/base/index.ts'
import type { World } from '../../platform/world/index.ts'
import type { Stage } from '../run-case.ts'
import { drawsOf } from '../sim/keyed-random.ts'
import { deadlineAfter } from './deadline.ts'

const TIMEOUT_MS = 3_000
const MAX_UPTIME_MS = 3_000
const MAX_DOWNTIME_MS = 300
const RETRY_MS = 500
const POLL_MS = 100
const WAIT_LIMIT_MS = 25_000

/** A fake key for signing the notary's checkpoints; the signatures only need to be deterministic. */
const SIGNATURE = {
  key: noteKey('notary', new Uint8Array(32)),
  sign: (text: Uint8Array): Uint8Array => utf8(String(crc32(text))),
} as const

type Tree = {
  readonly directory: string
  /** The Merkle root hash that the notary published for each tree size. */
  readonly roots: Map<string, string>
  signed: number
}

export type SimNotary = {
  readonly stage: Stage
  readonly problems: string[]
  /** The trees that it has closed, each with the first revision that it lacks. */
  readonly closed: { readonly reason: string; readonly nextRevision: number }[]
  tree: Tree
  /** Undefined until the running incarnation has opened the tree. */
  journal: Journal | undefined
  kills: number
  /** True once faults on the notary have stopped. */
  isSpared: boolean
}

const newTree = (directory: string): Tree => ({ directory, roots: new Map(), signed: 0 })

export function createNotary(stage: Stage): SimNotary {
  return { stage, problems: [], closed: [], tree: newTree('tree'), journal: undefined, kills: 0, isSpared: false }
}

/** Runs the notary on the stage's space, and kills and restarts it until it is spared or the clients finish. */
export async function runNotary(notary: SimNotary): Promise<void> {
  const { stage } = notary
  const { simulation, seed } = stage
  const draws = drawsOf(seed, 'notary', 'lives')
  const process = simulation.process('notary')
  for (; ; notary.kills++) {
    const item = notary.kills * 4
    void runIncarnation(notary, process.world)
    await simulation.sleep(draws.fraction(item) * MAX_UPTIME_MS)
    if (notary.isSpared || !stage.running) return
    process.crash({ keepWrites: draws.fraction(item + 1) < 0.5 })
    notary.journal = undefined
    await simulation.sleep(draws.fraction(item + 2) * MAX_DOWNTIME_MS)
    process.restart()
  }
}

/** Follows the space as `skein notary` does, retrying after errors. */
async function runIncarnation(notary: SimNotary, world: World): Promise<never> {
  const { clock } = world
  const { access, cluster, problems } = notary.stage
  const pause = async (): Promise<void> => new Promise((resolve) => void clock.setTimer(RETRY_MS, resolve))
  const { signal } = new AbortController()
  for (; ; await pause()) {
    const client = connectClient(world, { ...access, endpoints: cluster.endpoints, timeoutMs: TIMEOUT_MS })
    try {
      if (notary.journal === undefined || notary.journal.failed) notary.journal = await open(notary, world, client)
      const { journal } = notary
      await follow({
        client,
        journal,
        clock,
        signal,
        onSigned: () => recordCheckpoint(notary, journal),
        onDiskFull() {},
      })
    } catch (error) {
      if (!(error instanceof SkeinError)) throw error
      const { code, message } = error
      const { journal } = notary
      // A full disk may prevent the notary from opening its tree. Once it is open, only cluster errors are expected.
      const isExpected = error.retryable || code === (journal === undefined ? 'disk-full' : 'wrong-cluster')
      if (code === 'history-changed' && journal !== undefined) replaceTree(notary, journal, message)
      else if (!isExpected) problems.push(`notary: it does not resume: ${code}: ${message}`)
    }
    client.close()
  }
}

async function open(notary: SimNotary, { disk }: World, client: Client): Promise<Journal> {
  const { directory, signed } = notary.tree
  let note = await readTreeMetadata(disk, directory)
  if (note === undefined) {
    note = { format: 1, origin: SIGNATURE.key.name, space: 'default', first: await oldestRevision(client) }
    await new Promise<void>((resolve) => disk.makeDirectory(directory, () => resolve()))
    await beginTree(disk, directory, note, SIGNATURE)
  }
  const journal = await openJournal(disk, directory, note, SIGNATURE)
  if (journal.size < signed) notary.problems.push(`notary: ${signed} changes were signed, and ${journal.size} are left`)
  recordCheckpoint(notary, journal)
  return journal
}

/** As the manual advises for a closed tree, the next one starts in another directory. */
function replaceTree(notary: SimNotary, { revision, note }: Journal, reason: string): void {
  notary.closed.push({ reason, nextRevision: Math.max(revision + 1, note.first) })
  notary.tree = newTree(`tree-${notary.closed.length}`)
  notary.journal = undefined
}

function recordCheckpoint({ tree, problems }: SimNotary, { checkpoint, size }: Journal): void {
  const [, signedSize = '', root = ''] = checkpoint.split('\n')
  const before = tree.roots.get(signedSize) ?? root
  tree.roots.set(signedSize, root)
  tree.signed = Math.max(tree.signed, size)
  if (before !== root) problems.push(`notary: two roots were signed for ${signedSize} changes`)
}

/** Stops the kills, and waits until the notary has signed a revision. Undefined if it does not in time. */
export async function awaitSigned(notary: SimNotary, revision: number): Promise<Journal | undefined> {
  const { simulation, workloadEndMs } = notary.stage
  const sleep = async (ms: number): Promise<void> => simulation.sleep(ms)
  notary.isSpared = true
  const isLate = deadlineAfter(Math.max(0, workloadEndMs - simulation.nowMs) + WAIT_LIMIT_MS, sleep)
  for (; !isLate(); await sleep(POLL_MS))
    if (notary.journal !== undefined && notary.journal.revision >= revision) return notary.journal
  return undefined
}

/** Once faults have healed: the tree equals the space's history, and only a compaction has closed an earlier one. */
export async function checkSigned(notary: SimNotary, client: Client): Promise<readonly string[]> {
  const { revision: last } = await client.put('notary/last', 'last')
  const journal = await awaitSigned(notary, last)
  const oldest = await oldestRevision(client)
  const falseAlarm = notary.closed.find(
    ({ reason, nextRevision }) => !reason.includes('compacted') || nextRevision >= oldest,
  )
  if (falseAlarm !== undefined) return [`notary: it closes the tree of an intact space: ${falseAlarm.reason}`]
  if (journal === undefined) return [`notary: it does not sign revision ${last}`]
  return compare(client, journal, oldest, last)
}

async function compare(client: Client, journal: Journal, first: number, last: number): Promise<readonly string[]> {
  const signed: string[] = []
  for await (const { revision, hash } of journal.between(first, last)) signed.push(`${revision} ${hash.join()}`)
  const there: string[] = []
  for await (const { events, revision } of client.watch({ prefix: '', startRevision: first })) {
    for (const { type, kv } of events) {
      const { key, value, modRevision } = kv
      const hash = hashOfChange(type === 'put' ? { key, value, revision: modRevision } : { key, revision: modRevision })
      if (modRevision <= last) there.push(`${modRevision} ${hash.join()}`)
    }
    if (revision >= last) break
  }
  const other = there.findIndex((change, i) => change !== signed[i])
  if (other < 0 && signed.length === there.length) return []
  const at = other < 0 ? there.length : other
  return [`notary: change ${at} of ${there.length} is not among the ${signed.length} that were signed`]
}
