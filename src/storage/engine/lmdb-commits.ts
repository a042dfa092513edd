/**
 * The ordered queue of LMDB commits. Each is conditional on the sequence number written by its predecessor (see
 * `lmdb.ts`). Commits wait here while the disk may be full and during defragmentation.
 */
import { err, invariant, ok, type Failure, type Result } from '../../platform/base/index.ts'
import type { Store, World } from '../../platform/world/index.ts'
import { CHAIN_KEY, CHAIN_START, type Databases } from './lmdb-databases.ts'
import { causeOf, classifyFailure, probeSpace, commitFailure } from './lmdb-failure.ts'

type InFlightCommit = { readonly done: (result: Result<void>) => void; result: Result<void> | undefined }
/** Submits a commit to LMDB, or fails it with the disk-full error `full`. */
type Attempt = (full: Failure | undefined) => void

export type Commits = {
  readonly world: World
  readonly directory: string
  /** The current data file. Defragmentation replaces it. */
  live: Databases
  /** Sequence numbers of the last durable and the last issued commit. */
  durable: number
  issued: number
  readonly inFlight: InFlightCommit[]
  /** The error of a failed commit, kept while later ones are still in flight. */
  broken: Failure | undefined
  /** Commit attempts held back until `resumeCommits`. Undefined when commits are not paused. */
  gate: Attempt[] | undefined
  /**
   * Whether the last commit hit a full disk. The next one probes for free space first, because LMDB logs every failure.
   */
  wasFull: boolean
  /** Number of commits in flight in LMDB, and a callback for when it drops to zero. */
  attempts: number
  whenIdle: (() => void) | undefined
}

export function commitsInto(world: World, directory: string, live: Databases): Commits {
  const durable = live.chain.getEntry(CHAIN_KEY)?.version ?? 0
  invariant(durable >= CHAIN_START, 'lmdb-chain', String(durable))
  return {
    world,
    directory,
    live,
    durable,
    issued: durable,
    inFlight: [],
    broken: undefined,
    gate: undefined,
    wasFull: false,
    attempts: 0,
    whenIdle: undefined,
  }
}

export function commit(commits: Commits, write: Parameters<Store['commit']>[0], done: InFlightCommit['done']): void {
  const { world, directory, inFlight } = commits
  invariant(commits.broken === undefined, 'lmdb-commit-after-failure')
  const after = commits.issued++
  const pending: InFlightCommit = { done, result: undefined }
  inFlight.push(pending)
  const settled = (result: Result<void>): void => world.endOfTurn(() => settle(commits, pending, result))
  const attempt: Attempt = (full) => {
    if (full === undefined) attemptOnce(commits, after, write, settled)
    else settled(err(full))
  }
  if (commits.gate !== undefined) return void commits.gate.push(attempt)
  if (!commits.wasFull) return attempt(undefined)
  commits.gate = [attempt]
  return probeSpace(world, directory, (full) => {
    commits.wasFull = full !== undefined
    resumeCommits(commits, full)
  })
}

/** Pauses new commits until `resumeCommits`, and calls `then` once none is in flight. */
export function pauseCommits(commits: Commits, then: () => void): void {
  const { world } = commits
  commits.gate = []
  if (commits.attempts === 0) world.endOfTurn(then)
  else commits.whenIdle = () => world.endOfTurn(then)
}

/** Resumes paused commits, or fails them with the disk-full error `full`. */
export function resumeCommits(commits: Commits, full?: Failure): void {
  const waiting = commits.gate ?? []
  commits.gate = undefined
  for (const attempt of waiting) attempt(full)
}

function attemptOnce(
  commits: Commits,
  after: number,
  write: Parameters<Store['commit']>[0],
  settled: (result: Result<void>) => void,
): void {
  const { world, directory } = commits
  const { chain, transaction, whenReported } = commits.live
  const refused = (cause: unknown): void =>
    classifyFailure(world, directory, cause, (explained) => {
      const why = explained.code === 'disk-full' ? (fatalError(commits.live) ?? explained) : explained
      commits.wasFull = why.code === 'disk-full'
      settled(err(why))
    })
  const ended = (): void => {
    commits.attempts--
    if (commits.attempts > 0) return
    commits.whenIdle?.()
    commits.whenIdle = undefined
  }
  commits.attempts++
  chain
    .ifVersion(CHAIN_KEY, after, () => {
      write(transaction)
      void chain.put(CHAIN_KEY, CHAIN_KEY, after + 1)
    })
    .then(
      (isDone) => {
        const finish = (result: Result<void>): void => {
          settled(result)
          ended()
        }
        if (!isDone) finish(err(commitFailure('the commit before it failed')))
        else if (world.needsFullSync === true) syncFile(world, commits.live.path, finish)
        else finish(ok())
      },
      (error: unknown) => {
        causeOf(world, error, whenReported, refused)
        ended()
      },
    )
}

/** LMDB writes its meta page with only O_DSYNC. On macOS, libuv's fdatasync is F_FULLFSYNC. */
function syncFile({ disk }: World, path: string, done: (result: Result<void>) => void): void {
  disk.open(path, { create: false }, (opened) => {
    if (!opened.ok) return done(opened)
    return opened.value.datasync((synced) => opened.value.close(() => done(synced)))
  })
}

/** Reports commit results in commit order. After a failure, LMDB's promises may settle out of order. */
function settle(commits: Commits, pending: InFlightCommit, result: Result<void>): void {
  const { live, inFlight } = commits
  pending.result = result
  live.sizes.wholeBytes = undefined
  live.sizes.inUseBytes = undefined
  while (inFlight[0]?.result !== undefined) {
    const first = inFlight.shift() as InFlightCommit
    const ended = first.result as Result<void>
    if (ended.ok) {
      invariant(commits.broken === undefined, 'lmdb-chain-holds')
      commits.durable++
    } else commits.broken ??= ended.error
    const outcome: Result<void> = commits.broken === undefined ? ok() : err(commits.broken)
    if (inFlight.length === 0) {
      commits.issued = commits.durable
      commits.broken = undefined
    }
    first.done(outcome)
  }
}

/**
 * Returns LMDB's sticky error after a failed meta page write, as on a full copy-on-write file system. LMDB then fails
 * until reopened. Probed with a read, because a commit would hang.
 */
function fatalError({ root, chain }: Databases): Failure | undefined {
  root.resetReadTxn()
  try {
    chain.getEntry(CHAIN_KEY)
    return undefined
  } catch (error) {
    return commitFailure(error)
  }
}
