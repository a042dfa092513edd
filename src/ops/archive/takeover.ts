/** Drives `succession.ts` for a server that wants an archive: follows the owner's records, asks, and claims. */
import { failure, invariant, SkeinError } from '../../platform/base/index.ts'
import type { ArchiveState } from '../../protocol/wire/index.ts'
import { NO_CONTENT, refuseWriter, type Head, type NewRecord } from './server-archive.ts'
import type { ServerArchive, StoredRecord } from './server-archive.ts'
import { step, type Candidate, type Succession, type SuccessionEffect, type SuccessionEvent } from './succession.ts'
import { sleep } from './waits.ts'
import { needsTarget } from './writer-id.ts'

const POLL_MS = { asking: 50, following: 200 } as const
/** A candidate asks only once it is this close behind a busy owner, or comes no closer. */
const CAUGHT_UP_MS = 1_000
/** Some providers take one write a second to a name. */
const RELAY_EVERY_MS = 2_000

export type Takeover = {
  readonly archive: ServerArchive
  readonly id: string
  readonly role: Candidate['role']
  /** Gets each record that others still write. */
  readonly onRecord: (record: StoredRecord) => Promise<void>
  /** Runs after each batch of records, or none. The owner serves until this has caught up. */
  readonly catchUp: () => Promise<void>
  readonly onWait: () => void
  /**
   * Runs before each attempt to claim, and resolves with what the claim changes. `isHandover`: the owner has closed the
   * archive, and will issue no further revision.
   */
  readonly prepare: (
    head: Head,
    isHandover: boolean,
  ) => Promise<Partial<ArchiveState> & Partial<Pick<NewRecord, 'holes'>>>
}

/** The archive has a newer image, from which the restore must begin again. */
export class Superseded extends Error {}

/** Throws `data-in-use` if the owner refuses, and `handed-over` when a standby is no longer needed. */
export async function takeOver(takeover: Takeover, start: Head): Promise<void> {
  const { type } = await new Follower(takeover, start).run()
  const { location } = takeover.archive.files.of
  if (type === 'retired')
    throw new SkeinError(failure('handed-over', `another server has the archive in ${location}, and keeps running`))
  if (type === 'refused')
    refuseWriter(
      'data-in-use',
      `another server is running, and writes the archive in ${location}`,
      'A copy, as for staging, needs a target of its own. For deploys that overlap without a volume, set `backup.handOver`.',
    )
  invariant(type === 'owning', 'takeover-ends-in-claim', type)
}

class Follower {
  readonly #takeover: Takeover
  readonly #self: Candidate
  #state: Succession
  #head: Head
  #hasAppended = false
  #relayedMs = -Infinity

  constructor(takeover: Takeover, head: Head) {
    const { archive, id, role } = takeover
    this.#takeover = takeover
    this.#self = { id, role, isSingleWriter: archive.files.of.isSingleWriter }
    this.#state = { type: 'following', quietSinceMs: this.#nowMs() }
    this.#head = head
  }

  async run(): Promise<Succession> {
    const { archive, catchUp, onWait } = this.#takeover
    for (let lastRoundMs = Infinity; this.#isWaiting();) {
      const startMs = this.#nowMs()
      const hasRead = await this.#read()
      await catchUp()
      const roundMs = this.#nowMs() - startMs
      const isBehind = hasRead && roundMs > CAUGHT_UP_MS && roundMs < lastRoundMs
      lastRoundMs = roundMs
      if (isBehind || !this.#isWaiting()) continue
      // The time of the read, which has shown the silence.
      const effect = this.#dispatch({ type: 'caught-up', head: this.#head.state, nowMs: startMs })
      if (effect?.type === 'append') await this.#append(effect)
      else if (!hasRead) {
        onWait()
        await sleep(archive.files.world, this.#state.type === 'asking' ? POLL_MS.asking : POLL_MS.following)
      }
    }
    return this.#state
  }

  #isWaiting(): boolean {
    return this.#state.type === 'following' || this.#state.type === 'asking'
  }

  #nowMs(): number {
    return this.#takeover.archive.files.world.clock.monotonicMs()
  }

  #dispatch(event: SuccessionEvent): SuccessionEffect | undefined {
    const { state, effect } = step(this.#self, this.#state, event)
    this.#state = state
    return effect
  }

  /** Resolves with whether there was a record. A busy owner writes faster than single requests could follow. */
  async #read(): Promise<boolean> {
    const { archive } = this.#takeover
    const next = await archive.poll(this.#head.number + 1)
    if (next === undefined) return false
    await this.#take(next)
    if (next.state.isClosed || !this.#isWaiting()) return true
    const last = (await archive.list('log', next.number + 1)).at(-1)?.label ?? next.number
    for await (const record of archive.recordsAfter(next, last)) if (this.#isWaiting()) await this.#take(record)
    return true
  }

  async #take(record: StoredRecord): Promise<void> {
    this.#dispatch({ type: 'record', record, nowMs: this.#nowMs() })
    this.#head = record
    if (this.#isWaiting()) await this.#takeover.onRecord(record)
  }

  async #append({ record: type, writer }: Extract<SuccessionEffect, { type: 'append' }>): Promise<void> {
    const { archive } = this.#takeover
    const head = this.#head
    const record = { ...NO_CONTENT, type, writer, state: head.state, ...(type === 'claim' && (await this.#claim())) }
    const winner = await (this.#hasAppended ? archive.append(head, record) : archive.appendFirst(head, record))
    const hasWon = winner.writer === writer
    this.#hasAppended ||= hasWon
    if (hasWon && (await archive.isStray(winner))) throw new Superseded()
    await this.#take(winner)
    const hasLostToOwner = type === 'request' && winner.writer === head.state.owner && this.#isWaiting()
    if (!hasLostToOwner || this.#nowMs() - this.#relayedMs < RELAY_EVERY_MS) return
    this.#relayedMs = this.#nowMs()
    await archive.leaveRequest({ owner: head.state.owner, requester: writer })
  }

  async #claim(): Promise<Pick<NewRecord, 'state' | 'holes'>> {
    const { id, role, prepare } = this.#takeover
    const { state } = this.#head
    invariant(this.#state.type === 'claiming', 'claim-was-decided', this.#state.type)
    const isHandedBack = role.type === 'standby' && state.isClosed && needsTarget(state.owner)
    const { holes = [], ...changes } = await prepare(this.#head, this.#state.isAnswer || isHandedBack)
    return { state: { ...state, ...changes, owner: id, isClosed: false }, holes }
  }
}
