/**
 * Paces a client's workers during a stream of pushes, in which each is sent in the turn of the previous response. A take
 * or a completion for every job would double the log entries that the producer waits for, so they follow one push in
 * several.
 *
 * A request waits only while a push is in flight, and for at most `MAX_WAIT_MS`.
 */
import type { Timer } from '../../../platform/world/index.ts'
import type { Session } from '../session.ts'

/** How many pushes must follow a response at once. Fewer are a request handler's, and their jobs should start at once. */
const MIN_PUSHES = 3
/** A `take` claims up to 16 jobs, which leaves room for two of other producers. */
const MAX_GATHERED_JOBS = 14
/** Far below the 50 ms after which the leader wakes a second worker. */
const MAX_WAIT_MS = 8
/** With slower pushes or fewer idle slots, so few jobs would gather that an eager take for each costs less. */
const MAX_GAP_MS = 4
const MIN_ROOM = 8

export class PushStream {
  readonly #world: Session['world']
  /** How many pushes in a row have followed a response. */
  #length = 0
  /** Whether a response has come in this turn, and no push has followed it yet. */
  #awaitsPush = false
  #isPacing = false
  #pushedMs = Number.NEGATIVE_INFINITY
  #waiting: (() => void)[] = []
  /** The pushes since requests were last sent, and the monotonic time of that. */
  #gathered = { jobs: 0, sinceMs: 0 }
  #timer: Timer | undefined

  constructor(world: Session['world']) {
    this.#world = world
  }

  isPacing(): boolean {
    return this.#isPacing
  }

  /** Call it once a push of one job is sent. `room` is how many jobs may gather without any waiting for a slot. */
  onPush(response: Promise<unknown>, room: number): void {
    this.#length = this.#awaitsPush ? this.#length + 1 : 0
    this.#awaitsPush = false
    const nowMs = this.#world.clock.monotonicMs()
    this.#isPacing = this.#length >= MIN_PUSHES && room >= MIN_ROOM && nowMs - this.#pushedMs <= MAX_GAP_MS
    this.#pushedMs = nowMs
    response.then(this.#onResponse, this.#onResponse)
    const isFull = ++this.#gathered.jobs >= Math.min(room, MAX_GATHERED_JOBS)
    const isLate = nowMs - this.#gathered.sinceMs >= MAX_WAIT_MS
    if (!this.#isPacing || isFull || isLate) this.#release()
  }

  /** Calls `send` behind a later push, or when the stream ends. Call it only while `isPacing`. */
  hold(send: () => void): void {
    this.#waiting.push(send)
    this.#timer ??= this.#world.clock.setTimer(MAX_WAIT_MS, () => this.#release())
  }

  /** Ends the stream, and sends the waiting requests. */
  end(): void {
    this.stopPacing()
    this.#release()
  }

  /** Ends the stream, but leaves the waiting requests to their timer, so that no take follows the latest push. */
  stopPacing(): void {
    this.#length = 0
    this.#awaitsPush = false
    this.#isPacing = false
  }

  readonly #onResponse = (): void => {
    const { endOfTurn } = this.#world
    if (this.#awaitsPush || endOfTurn === undefined) return
    this.#awaitsPush = true
    endOfTurn(() => {
      if (this.#awaitsPush) this.end()
    })
  }

  #release(): void {
    if (this.#waiting.length === 0) return
    this.#gathered = { jobs: 0, sinceMs: this.#world.clock.monotonicMs() }
    this.#timer?.cancel()
    this.#timer = undefined
    for (const send of this.#waiting.splice(0)) send()
  }
}
