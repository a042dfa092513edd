/**
 * Packs small objects into large blobs, so that they take neither a file each nor the metadata's quota. They are written
 * inline, with the Raft log as their write buffer, and the leader of the object metadata space packs them in the
 * background. It also tells all servers, in a watched key, when they must spill new objects instead.
 *
 * Read `objects/metadata/packs.ts` for the records, `write-pack.ts` and `sweep.ts` for the invariants, then `packer.ts`.
 * Source: Ghemawat et al., "The Google File System" (SOSP 2003); Beaver et al., "Finding a needle in Haystack" (OSDI 2010).
 */
import { fromLatin1, ok, type AnyFailure, type Done, latin1 } from '../../../platform/base/index.ts'
import { UNTIL_WOKEN, type StepDone, type Task, openScanProgress } from '../../../platform/tasks/index.ts'
import type { MetadataSpace, PackingState, PrefixWatcher, WatchChange } from '../../metadata/index.ts'
import { decodePackingState, decodePointer, encodePackingState, PACKING, putOp } from '../../metadata/index.ts'
import { mapConcurrently } from './batches.ts'
import { CONTENT_PREFIXES } from './content-scan.ts'
import { createPacker, type PackerLimits } from './packer.ts'
import { PAUSE_MS, startSweeping, type SweepContext } from './sweep-task.ts'
import { deadlineOf, moveToPack, type Content } from './write-pack.ts'

const POLL_MS = 1_000

export type PackingContext = Omit<SweepContext, 'removals'> &
  PackerLimits & {
    readonly follow: MetadataSpace['follow']
    /** Whether this server leads the object metadata space. */
    readonly leads: () => boolean
    /** Whether a cluster that does not pack yet should start. It never stops. */
    readonly isDue: () => boolean
    /** Whether this server sends a snapshot of the object metadata space. */
    readonly isSendingSnapshot: () => boolean
  }

export interface Packing {
  /** Must watch the object metadata space. The tasks start with its first listing. */
  readonly follower: PrefixWatcher
  /** What the leader has published. It may be stale. */
  state(): PackingState
  end(): void
}

/** `contextOf` is first called after the follower has been started. */
export function createPacking(contextOf: () => PackingContext): Packing {
  let state: PackingState = 'off'
  let control: Task | undefined
  let leader: Leader | undefined
  let isClosed = false

  const resign = (): void => {
    leader?.end()
    leader = undefined
  }

  const publish = (context: PackingContext, wanted: Exclude<PackingState, 'off'>, done: StepDone): void => {
    const success = [putOp(fromLatin1(PACKING), encodePackingState(wanted))]
    // If a deposed leader's write arrives late, the new leader sees it and corrects it.
    context.store.commit({ compare: [], success, failure: [] }, { untilMs: deadlineOf(context), frees: true }, done)
  }

  const step = (context: PackingContext, done: StepDone): void => {
    if (!context.leads()) {
      resign()
      return done()
    }
    if (state === 'off') return context.isDue() ? publish(context, 'packing', done) : done()
    leader ??= lead(context, state === 'spilling', () => control?.wake())
    const wanted = leader.outrunsSnapshot() || leader.isBehind() ? 'spilling' : 'packing'
    return wanted === state ? done() : publish(context, wanted, done)
  }

  const onState = (value: Uint8Array | undefined): void => {
    state = decodePackingState(value)
    if (isClosed) return
    if (control === undefined) {
      const context = contextOf()
      control = context.tasks.begin({ name: 'start-packing', everyMs: POLL_MS, step: (done) => step(context, done) })
    }
    control.wake()
  }

  return {
    follower: {
      prefix: PACKING,
      onRead: ([stored]) => onState(stored?.value),
      onChange: ({ stored, isDeleted }) => onState(isDeleted ? undefined : stored.value),
    },
    state: () => state,
    end() {
      isClosed = true
      control?.end()
      resign()
    },
  }
}

type Leader = {
  readonly isBehind: () => boolean
  /**
   * Whether as much inline content as may wait for the packer was written during the running snapshot. More could
   * outgrow the log that is held for it. Less does not spill, because that is slowest while the servers are this busy.
   */
  readonly outrunsSnapshot: () => boolean
  readonly end: () => void
}

/** Starts the packer and the sweeps. `onBacklog` is called when `isBehind` changes. */
function lead(context: PackingContext, wasBehind: boolean, onBacklog: () => void): Leader {
  const { store, tasks, follow } = context
  const packer = createPacker(context, wasBehind)
  const progress = openScanProgress<string>(context.clock, () => context.uptime.timers('packer'), 'scan')
  let removals = 0
  let isWaiting = true
  /** The content written since the last poll that found no snapshot. */
  let writtenBytes = 0

  const feed: typeof packer.step = (input) => {
    const before = packer.isBehind()
    packer.step(input)
    if (packer.isBehind() !== before) onBacklog()
    // Waking a task that has failed would cut its backoff short.
    if (!isWaiting || !packer.hasWork()) return
    isWaiting = false
    packing.wake()
  }

  const pack = (contents: readonly Content[], done: Done<unknown, AnyFailure>): void =>
    moveToPack(context, contents, (moved) => {
      if (moved.ok && moved.value === 'moved') feed({ type: 'packed', contents })
      done(moved)
    })

  const step = (done: StepDone): void => {
    const action = packer.next()
    switch (action.type) {
      case 'wait':
        progress.complete()
        isWaiting = true
        return done(ok(), UNTIL_WOKEN)
      case 'scan':
        progress.advance(() => latin1(action.page.key))
        return store.read([action.page], deadlineOf(context), (read) => {
          if (read.ok) feed({ type: 'scanned', page: read.value[0]?.kvs ?? [] })
          done(read, PAUSE_MS)
        })
      case 'pack':
        return mapConcurrently(action.packs, action.packs.length, pack, (moved) => done(moved, 0))
      default:
        action satisfies never
    }
  }
  const packing = tasks.begin({ name: 'pack-objects', everyMs: UNTIL_WOKEN, step })
  const sweeping = startSweeping({ ...context, removals: () => removals })

  const onChange = ({ stored, isDeleted }: WatchChange): void => {
    const isOverwritten = stored.version > 1 && decodePointer(stored.value) === undefined
    if (isDeleted || isOverwritten) removals++
    writtenBytes += stored.value.length
    feed({ type: 'changed', stored })
  }
  const onRead = (): void => feed({ type: 'gap', resumeAt: progress.saved() })
  const watches = CONTENT_PREFIXES.map((prefix) =>
    follow({ prefix, limit: 1, withoutPrevious: true, onRead, onChange }),
  )
  return {
    isBehind: packer.isBehind,
    outrunsSnapshot() {
      if (!context.isSendingSnapshot()) writtenBytes = 0
      return writtenBytes > context.maxBacklogBytes
    },
    end() {
      for (const stop of watches) stop()
      packing.end()
      sweeping.end()
    },
  }
}
