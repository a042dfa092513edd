/** Continuous backup as a server sees it: before it opens its directory, before it listens, and while it runs. */
import { CLUSTER_KEY_FILE, type ArchiveHooks, type ArchiveSource } from '../../cluster/member/index.ts'
import { failure, SkeinError, type Done, type Failure } from '../../platform/base/index.ts'
import type { Timer, World } from '../../platform/world/index.ts'
import { count } from '../health/index.ts'
import { contentOf } from './data-directory.ts'
import { fillEmptyDirectory, restoresItself, type StartContext } from './empty-directory.ts'
import { listNames } from './local-chunks.ts'
import { LocalStateFile, type Supersedable } from './local-state.ts'
import { ArchiveLease } from './owner-lease.ts'
import { deploymentOf } from './reservation.ts'
import type { RestoreReport } from './restore.ts'
import type { ArchiveSettings } from './settings.ts'
import { standingOf, type Standing } from './standby.ts'
import { settle, sleep } from './waits.ts'
import type { WarningCode, WriterStatus } from './writer-types.ts'
import { ArchiveWriter } from './writer.ts'

/** A directory with data serves after this long without the target, and checks later. */
const CONNECT_MS = 5_000
/** One that must reach the target fails after this long. */
const REQUIRED_CONNECT_MS = 30_000
const REPLAY_POLL_MS = 10
const REPLAY_STALLED_MS = 10_000
const REPLAY_REPORT_MS = 500

export type ServerBackup = {
  readonly hooks: ArchiveHooks
  /** The World for the blob store. */
  readonly blobWorld: World
  /** Call it once the member is open. If it fails, close the member. */
  attach(source: ArchiveSource, done: Done<void>): void
  /** Calls back once a restore would have every write that this server has applied. */
  flush(deadlineMs: number, done: Done<void>): void
  status(): WriterStatus
}

/** Restores an empty directory if that is due. The caller opens the member next. */
export function openServerBackup(context: StartContext, settings: ArchiveSettings, done: Done<ServerBackup>): void {
  const { world, options } = context
  const open = async (): Promise<ServerBackup> => {
    // A missing name refuses every start, and not only the deploy that needs it.
    deploymentOf(settings, context.target)
    const isEmpty = restoresItself(options) && (await contentOf(world, options.dataDirectory)) !== 'data'
    const mayStandBy = !isEmpty && settings.handOver && restoresItself(options) && options.onEmptyDirectory !== 'guest'
    const standing: Standing = mayStandBy ? await standingOf(context) : { type: 'ordinary' }
    const superseded = standing.type === 'superseded' ? standing.note : undefined
    const isRestored = isEmpty || superseded !== undefined
    const hadKey = isRestored && (await listNames(world, options.dataDirectory)).includes(CLUSTER_KEY_FILE)
    const restored = isRestored ? await fillEmptyDirectory(context, settings, superseded) : undefined
    if (restored !== undefined && !restored.hasClusterKey && !hadKey && options.clusterKey === undefined)
      context.onEvent({ type: 'warning', code: 'backup-incomplete', message: NEW_CLUSTER_KEY })
    return new Backup(context, settings, restored, standing.type === 'current' ? standing.note : undefined)
  }
  settle(world, open(), done)
}

const NEW_CLUSTER_KEY =
  'the restored store has a new cluster key, so its S3 access keys, presigned links and tokens must be issued again. To keep them, set `clusterKey`, or encrypt the archive with `backup.key`'

class Backup implements ServerBackup {
  readonly hooks: ArchiveHooks
  readonly blobWorld: World
  readonly #context: StartContext
  readonly #restored: RestoreReport | undefined
  readonly #writer: ArchiveWriter
  readonly #lease: ArchiveLease | undefined
  readonly #local: LocalStateFile
  /** The directory's note, for as long as it has served nothing since. */
  #note: Supersedable | undefined
  #isServing = false
  #yielding: Timer | undefined

  constructor(
    context: StartContext,
    settings: ArchiveSettings,
    restored: RestoreReport | undefined,
    note: Supersedable | undefined,
  ) {
    const { world, options, target } = context
    this.#context = context
    this.#restored = restored
    this.#note = note
    const local = (this.#local = new LocalStateFile(world, options.dataDirectory, { writers: [] }))
    const writer = (this.#writer = new ArchiveWriter({
      world,
      options,
      settings,
      target,
      local,
      warn: (code, message, isFinal) => this.#warn(code, message, isFinal),
      onYield: (reason) => world.endOfTurn(() => this.#yield(reason)),
      onRefused: (reason) => this.#onRefused(reason, settings.handOver),
      onLease: () => this.#onLease(),
    }))
    this.#lease = writer.ackMode === 'open' ? undefined : new ArchiveLease(world, writer)
    this.blobWorld = {
      ...world,
      disk: writer.chunks.observe(world.disk, (path, proceed) => writer.beforeChunk(path, proceed)),
    }
    const leftMs = (deadlineMs: number): number => deadlineMs - world.clock.monotonicMs()
    this.hooks = {
      beforeOpen: (done) => settle(world, local.load(), done),
      tapLog: (log) => writer.tapLog(log),
      beforeMerge: (proceed) =>
        settle(world, writer.beginMerge(), (begun) => proceed(begun.ok ? begun.value : () => undefined)),
      beforeGrowth: (deadlineMs, done) =>
        settle(world, writer.recordGrowth(leftMs(deadlineMs)), (recorded) =>
          done(recorded.ok ? recorded : { ok: false, error: cannotGrow(recorded.error) }),
        ),
      ownerLease: this.#lease,
      beforeClose: (proceed) => settle(world, this.#close(), () => local.whenIdle(proceed)),
    }
  }

  attach(source: ArchiveSource, done: Done<void>): void {
    settle(
      this.#context.world,
      this.#attach(source).then(async () => this.#holdWrites(source)),
      (attached) => {
        if (attached.ok) this.#isServing = true
        else this.#writer.stop(attached.error)
        done(attached)
      },
    )
  }

  flush(deadlineMs: number, done: Done<void>): void {
    const { world } = this.#context
    settle(world, this.#writer.flush(deadlineMs - world.clock.monotonicMs()), done)
  }

  status(): WriterStatus {
    return this.#writer.status()
  }

  async #attach(source: ArchiveSource): Promise<void> {
    const writer = this.#writer
    await writer.attach(source)
    if (this.#restored !== undefined) return this.#finishRestore(this.#restored)
    const { store, awaitsTarget } = this.#local.current
    // The store's identity may be in the entries that are yet to be replayed.
    if (store === undefined && source.isAlone()) await this.#replay(false)
    if (awaitsTarget !== undefined) return this.#requireTarget(awaitsTarget)
    if (writer.ackMode !== 'open' && source.isAlone()) return undefined
    // A member gets the cluster's identity from its peers, which cannot reach it yet.
    if (store === undefined && !source.isAlone() && (!source.isFounded() || source.storeId() === undefined))
      return undefined
    if (await this.#until(() => writer.isConnected, CONNECT_MS)) return undefined
    return this.#warn('backup-behind', `the server starts without its archive, and keeps trying: ${this.#problem()}`)
  }

  /** If writes wait for the archive, the start does too: a crash may have left entries that only this directory has. */
  async #holdWrites(source: ArchiveSource): Promise<void> {
    const writer = this.#writer
    if (writer.ackMode !== 'open' && source.isAlone()) {
      await this.#replay(false)
      await this.#requireTarget('handed-over')
      await this.#flushAll()
    }
    if (this.#local.current.supersedable !== undefined) await this.#local.change({ supersedable: undefined })
    this.#note = undefined
    writer.holdWrites()
    this.#lease?.enforce()
  }

  #onLease(): void {
    const lease = this.#lease
    if (lease !== undefined) this.#context.world.endOfTurn(() => lease.update())
  }

  /** An image may take long, so this waits for as long as the target answers. */
  async #flushAll(): Promise<void> {
    const writer = this.#writer
    try {
      await writer.flush(REQUIRED_CONNECT_MS, 'imaged')
    } catch (error) {
      const isProgressing = writer.status().problem === undefined && writer.unreplayedEntries() === 0
      if (!(error instanceof SkeinError) || error.code !== 'timed-out' || !isProgressing) throw error
      return this.#flushAll()
    }
  }

  async #close(): Promise<void> {
    this.#yielding?.cancel()
    await this.#writer.close()
    // A start that has lost the race for the archive has appended entries, but acknowledged none.
    if (this.#note !== undefined) await this.#writer.noteSupersedable(this.#note.record, false)
  }

  /** An application drains first, and stops the server itself. One that hangs must not keep its successor waiting. */
  #yield(reason: Failure): void {
    const { world, options, onEvent } = this.#context
    const remove = (): void => onEvent({ type: 'removed', reason: { ...reason, details: { mayReturn: true } } })
    if (options.drainForMs === undefined) return remove()
    this.#yielding = world.clock.setTimer(options.drainForMs, remove)
    return onEvent({ type: 'handing-over', message: reason.message })
  }

  /** A new store acknowledges nothing before the mark has its id, nor leaves a mark without an image. */
  async #requireTarget(why: 'new' | 'handed-over'): Promise<void> {
    const writer = this.#writer
    if (await this.#until(() => (why === 'new' ? writer.isRestorable : writer.isConnected), REQUIRED_CONNECT_MS))
      return this.#local.current.awaitsTarget && this.#local.change({ awaitsTarget: undefined })
    const what = why === 'new' ? 'the new store has no archive yet' : 'another server may have taken over the archive'
    throw new SkeinError({
      ...failure('unreachable', `cannot start: ${what}, and ${this.#problem()}`),
      hint: 'Start it again once the target answers.',
    })
  }

  #problem(): string {
    return this.#writer.status().problem?.message ?? `${this.#context.target.location} has not answered`
  }

  /** Throws if the target refuses this directory. */
  async #until(holds: () => boolean, timeoutMs: number): Promise<boolean> {
    const writer = this.#writer
    const hasHeld = await writer.progress.until(() => writer.stopReason !== undefined || holds(), timeoutMs)
    if (writer.stopReason !== undefined) throw new SkeinError(writer.stopReason)
    return hasHeld
  }

  /** Resolves with false if the replay is stuck, as on a full disk, which must not keep the server from starting. */
  async #replay(isReported: boolean): Promise<boolean> {
    const { world, target, onEvent } = this.#context
    const total = this.#writer.unreplayedEntries()
    let [left, movedMs, reportedMs] = [total, world.clock.monotonicMs(), -Infinity]
    while (left > 0) {
      const nowMs = world.clock.monotonicMs()
      if (nowMs - movedMs > REPLAY_STALLED_MS) return false
      if (isReported && nowMs - reportedMs >= REPLAY_REPORT_MS) {
        reportedMs = nowMs
        const percent = Math.floor((100 * (total - left)) / total)
        onEvent({ type: 'restoring', message: `restoring from ${target.location}: replaying the log, ${percent}%` })
      }
      await sleep(world, REPLAY_POLL_MS)
      if (this.#writer.unreplayedEntries() < left) movedMs = world.clock.monotonicMs()
      left = this.#writer.unreplayedEntries()
    }
    return true
  }

  async #finishRestore({ atMs, isHandover, isInHole, lostChunks, bypassed }: RestoreReport): Promise<void> {
    const { world, target, onEvent } = this.#context
    await this.#replay(true)
    await this.#until(() => true, 0)
    if (bypassed !== undefined) this.#warn('backup-incomplete', `${bypassed}, so the restore has used an older image`)
    if (lostChunks > 0)
      this.#warn(
        'backup-incomplete',
        `the archive has lost ${count(lostChunks, 'chunk')}, so some objects cannot be read. This names them: skein backup verify ${target.location}`,
      )
    const moment = new Date(atMs).toISOString()
    const loss = isInHole
      ? 'The archive had later writes without an image, which are lost'
      : 'Only writes that had not reached the archive, if any, are lost'
    const message = isHandover
      ? `took over the store in ${target.location} from its last server, with all writes`
      : `restored the store in ${target.location} as it was at ${moment}. ${loss}`
    world.diagnostics.log('info', 'restored', { target: target.location, moment, isHandover })
    onEvent({ type: 'restored', atMs, isHandover, message })
  }

  #warn(code: WarningCode, message: string, isFinal: boolean = false): void {
    const { world, onEvent } = this.#context
    world.diagnostics.log('warn', code, { message })
    world.endOfTurn(() => onEvent({ type: 'warning', code, message, ...(isFinal && { isFinal }) }))
  }

  /** Before the server serves, its start fails instead. */
  #onRefused({ code, message, hint }: Failure, handsOver: boolean): void {
    const { world, onEvent } = this.#context
    if (!this.#isServing) return
    if (!this.#writer.isFatal)
      return this.#warn('backup-stopped', `this server is no longer backed up: ${message}. ${hint}`)
    // Otherwise a restart during an outage would serve again.
    const saved = this.#local.change({ awaitsTarget: 'handed-over' })
    const stopping = `${message}, so this one stops`
    const reason =
      handsOver && code === 'wrong-instance'
        ? failure('handed-over', stopping, { mayReturn: this.#writer.ackMode === 'archive' })
        : { ...failure(code, code === 'wrong-instance' ? stopping : `${message}, so this server stops`), hint }
    return settle(world, saved, () => onEvent({ type: 'removed', reason }))
  }
}

const cannotGrow = ({ message, hint }: Failure): Failure => ({
  ...failure(
    'unhealthy-cluster',
    `cannot add a member before the archive has recorded that this server is not alone: ${message}`,
  ),
  hint,
})
