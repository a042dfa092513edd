/** Makes, announces and remembers lineage marks, and stops a server whose directory is outdated. See `lineage.ts`. */
import { EMPTY, invariant, ok, type Done, type MemberId } from '../../../platform/base/index.ts'
import { UNTIL_WOKEN, type StepDone, type Task } from '../../../platform/tasks/index.ts'
import { LINEAGE_MARK, type Lineage, type LineageMark, type StoredLineage } from '../../../protocol/wire/index.ts'
import type { MemberState } from '../member.ts'
import { createSaver, type Saver } from '../storage/file-saver.ts'
import type { MemberLineage } from './identity-checks.ts'
import { outdatedFailure, saveLineage } from './lineage-file.ts'
import { lacksMark, losesDispute, withMark } from './lineage.ts'
import { stopDisconnected } from './removal.ts'

/** The interval of marks while the WAL grows, and otherwise. They reveal a snapshot of a running server. */
const BUSY_MS = 5_000
const IDLE_MS = 60_000
/**
 * The first mark waits until all peers have accepted this process, or for this long after one has. That one may have
 * been away, and must not turn against the original for a copy that the others are about to refuse.
 */
const PROBATION_MS = 3_000

export class LineageTracker implements MemberLineage {
  readonly #member: () => MemberState
  readonly #saver: Saver
  readonly #task: Task
  readonly #peerMarks: Map<MemberId, LineageMark>
  /** The peers that have accepted this process. */
  readonly #accepted: Set<MemberId>
  readonly #rejecting: Set<MemberId>
  /** The peers with a warning since they last connected. */
  readonly #reported: Set<MemberId>
  #lineage: Lineage
  #outdated: string | undefined
  #sequence = 0
  #firstAcceptedMs: number | undefined
  /** The last durable mark of this process, and when it was made. */
  #last: { readonly mark: LineageMark; readonly atMs: number; readonly logBatches: number } | undefined
  #isDirty = false

  constructor(
    member: () => MemberState,
    { tasks, directory }: Pick<MemberState, 'tasks' | 'directory'>,
    stored: StoredLineage,
  ) {
    this.#member = member
    this.#lineage = stored
    this.#peerMarks = directory.perMember(new Map(stored.peers.map(({ peer, mark }) => [peer, mark])))
    this.#accepted = directory.perMember(new Set())
    this.#rejecting = directory.perMember(new Set())
    this.#reported = directory.perMember(new Set())
    this.#saver = createSaver((done) => this.#write(done))
    const backoff = { firstMs: BUSY_MS, longestMs: BUSY_MS }
    this.#task = tasks.begin({
      name: 'mark-lineage',
      everyMs: UNTIL_WOKEN,
      backoff,
      step: (ended) => this.#step(ended),
    })
  }

  lastMarkOf(peer: MemberId): Uint8Array {
    const mark = this.#peerMarks.get(peer)
    return mark === undefined ? EMPTY : LINEAGE_MARK.encode(mark)
  }

  lacks(mark: Uint8Array): boolean {
    const seen = LINEAGE_MARK.decode(mark)
    return seen.ok && lacksMark(this.#lineage, this.#member().identity.current.instance, seen.value)
  }

  onSecondProcess(peer: MemberId): void {
    this.#member().transport.send(peer, { type: 'markRequest' })
  }

  onOutdatedPeer(peer: MemberId, address: string): void {
    const name = this.#member().directory.nameOf(peer)
    this.#warn(peer, `the server at ${address} is refused: it runs on a rolled-back or copied directory of ${name}`)
  }

  onDispute(peer: MemberId, dialledBy: 'us' | 'them'): void {
    const { directory } = this.#member()
    if (dialledBy === 'us') this.#rejecting.add(peer)
    const mustStop = losesDispute({
      dialledBy,
      isKnownPeer: directory.knows(peer),
      wasAccepted: this.#accepted.has(peer),
      isEstablished: this.#last !== undefined,
      homeServers: directory.homeServers().length,
      rejecting: directory.homeServers().filter((id) => this.#rejecting.has(id)).length,
    })
    const name = directory.nameOf(peer)
    if (mustStop) this.stopOutdated(`${name} has seen a later state of it`)
    else if (dialledBy === 'us')
      this.#warn(
        peer,
        `${name} refuses this server, because it has accepted a copy of its directory. Stop the copy, and replace this member`,
      )
  }

  onUp(peer: MemberId): void {
    this.#accepted.add(peer)
    this.#rejecting.delete(peer)
    this.#reported.delete(peer)
    this.#firstAcceptedMs ??= this.#member().world.clock.monotonicMs()
    if (this.#last === undefined) this.#task.wake()
    else this.#announce(peer, this.#last.mark)
  }

  onMark(peer: MemberId, mark: LineageMark): void {
    if (this.#member().directory.isRemoved(peer)) return
    const isNewProcess = this.#peerMarks.get(peer)?.processId !== mark.processId
    this.#peerMarks.set(peer, mark)
    this.#isDirty = true
    if (isNewProcess) this.#saver.request(() => undefined)
  }

  advance(done: () => void = () => undefined): void {
    if (this.#last === undefined || this.#member().isLeaving) done()
    else this.#mark(() => done())
  }

  stopOutdated(evidence: string): void {
    const member = this.#member()
    const reason = outdatedFailure(member.identity.current, member.options.dataDirectory, evidence)
    stopDisconnected(member, reason, (saved) => {
      this.#outdated = evidence
      this.#saver.request(saved)
    })
  }

  close(done: () => void): void {
    if (this.#isDirty) this.#saver.request(() => undefined)
    this.#saver.whenIdle(done)
  }

  #step(ended: StepDone): void {
    const { world, storage, directory, isLeaving } = this.#member()
    if (isLeaving) return ended()
    const nowMs = world.clock.monotonicMs()
    const saved: Done<void> = (result) => ended(result, BUSY_MS)
    if (this.#last === undefined) {
      const leftMs = (this.#firstAcceptedMs ?? nowMs) + PROBATION_MS - nowMs
      const isAcceptedByAll = directory.peers.every((peer) => this.#accepted.has(peer))
      return isAcceptedByAll || leftMs < 1 ? this.#mark(saved) : ended(ok(), leftMs)
    }
    const isBusy = storage.log.stats().batches !== this.#last.logBatches
    if (isBusy || nowMs - this.#last.atMs >= IDLE_MS) return this.#mark(saved)
    return this.#isDirty ? this.#saver.request(saved) : saved(ok())
  }

  #mark(done: Done<void>): void {
    const { world, storage, identity, contact } = this.#member()
    const { instance, incarnation } = identity.current
    const mark = { instance, incarnation, processId: contact.processId, sequence: ++this.#sequence }
    const last = { mark, atMs: world.clock.monotonicMs(), logBatches: storage.log.stats().batches }
    this.#lineage = withMark(this.#lineage, mark)
    // Otherwise its peers would refuse this directory at the next start.
    invariant(!lacksMark(this.#lineage, instance, mark), 'lineage-has-its-own-mark')
    this.#saver.request((saved) => {
      // A mark that a crash can lose would make the restart look like a rollback.
      if (!saved.ok) return done(saved)
      this.#last = last
      for (const peer of this.#accepted) this.#announce(peer, mark)
      return done(saved)
    })
  }

  #announce(peer: MemberId, mark: LineageMark): void {
    if (this.#accepted.has(peer)) this.#member().transport.send(peer, { type: 'mark', mark })
  }

  #write(done: Done<void>): void {
    const { world, options, identity } = this.#member()
    const peers = Array.from(this.#peerMarks, ([peer, mark]) => ({ peer, mark }))
    const stored = { ...this.#lineage, instance: identity.current.instance, peers, outdated: this.#outdated }
    this.#isDirty = false
    saveLineage(world, options.dataDirectory, stored, (saved) => {
      this.#isDirty ||= !saved.ok
      done(saved)
    })
  }

  #warn(peer: MemberId, message: string): void {
    if (this.#reported.has(peer)) return
    this.#reported.add(peer)
    this.#member().world.diagnostics.log('warn', 'directory-copied', { message })
    this.#member().onEvent({ type: 'warning', message })
  }
}
