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
/** Below the 50 ms after which the leader wakes a second worker. */
const MAX_WAIT_MS = 20
/** With slower pushes or fewer idle slots, so few jobs would gather that an eager take for each costs less. */
const MAX_GAP_MS = 10
const MIN_ROOM = 8
/**
 * Without an eager take, the leader may wake workers in other processes, whose takes and completions share no fsync with a
 * push. That costs more than pacing saves, so it pauses once they have claimed so many of the stream's jobs.
 */
const MAX_LOST_JOBS = 2 * MAX_GATHERED_JOBS
const PAUSE_MS = 30_000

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
  /** The paced pushes, less the jobs that this client has claimed since. */
  #unclaimed = 0
  #pausedUntilMs = Number.NEGATIVE_INFINITY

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
    if (this.#unclaimed > MAX_LOST_JOBS) {
      this.#unclaimed = 0
      this.#pausedUntilMs = nowMs + PAUSE_MS
    }
    const isStream = this.#length >= MIN_PUSHES && nowMs - this.#pushedMs <= MAX_GAP_MS
    this.#isPacing = isStream && room >= MIN_ROOM && nowMs >= this.#pausedUntilMs
    if (this.#isPacing) this.#unclaimed++
    this.#pushedMs = nowMs
    response.then(this.#onResponse, this.#onResponse)
    const isFull = ++this.#gathered.jobs >= Math.min(room, MAX_GATHERED_JOBS)
    const isLate = nowMs - this.#gathered.sinceMs >= MAX_WAIT_MS
    if (!this.#isPacing || isFull || isLate) this.#release()
  }

  onClaimed(jobs: number): void {
    this.#unclaimed = Math.max(0, this.#unclaimed - jobs)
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
