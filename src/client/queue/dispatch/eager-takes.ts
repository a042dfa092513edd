/**
 * Decides whether a `take` follows this client's own push. Both then share a round trip and an fsync, so the job starts
 * after one commit, where a worker that the leader has to wake needs two.
 *
 * Only an idle client takes eagerly, so that work still spreads over the instances. One that has a job leaves the new
 * ones to the leader's wake-ups, unless it completes that job while the push is in flight. In a stream of pushes, takes
 * and completions follow only some of them (`push-stream.ts`).
 */
import { allowsPrefetch } from '../../../protocol/wire/index.ts'
import type { SendListener } from '../../keys/send-listeners.ts'
import { startOf } from '../producer/push-options.ts'
import type { Push } from '../producer/push-plan.ts'
import type { Session } from '../session.ts'
import { PushStream } from './push-stream.ts'

/** Long enough for the leader to wake a worker, and a second one if the first does not respond. */
const HOLD_OFF_MS = 100

/** What an eager take needs of a dispatcher. */
export interface EagerTaker {
  readonly session: Session
  /** How many jobs its slots could start at once, with one `take`. */
  idleSlots(): number
  /** How many free jobs the servers have last reported to it. */
  backlog(): number
  /** Whether it has an unfinished job, or looks for one other than by a long poll. */
  isBusy(): boolean
  /** Sends a `take` before it returns. Resolves with whether that claimed a job, and never rejects. */
  takeEagerly(most: number): Promise<boolean>
}

/** One for each queue of a client. */
export class EagerTakes implements SendListener<Push> {
  readonly #world: Session['world']
  readonly #takers: ReadonlyMap<unknown, EagerTaker>
  readonly #stream: PushStream
  /** The latest push, while it is in flight and no take follows it. */
  #unfollowed: { readonly taker: EagerTaker; readonly jobs: number } | undefined
  /** The requests that wait for the next push. Undefined outside the turn of a push's response. */
  #deferred: (() => void)[] | undefined
  /** The transactions in flight that push a job with a single attempt. */
  #singleAttemptPushes = 0
  #notBeforeMs = Number.NEGATIVE_INFINITY

  constructor(world: Session['world'], takers: ReadonlyMap<unknown, EagerTaker>) {
    this.#world = world
    this.#takers = takers
    this.#stream = new PushStream(world)
  }

  hasTakers(): boolean {
    return this.#takers.size > 0
  }

  onSent(pushes: readonly Push[], response: Promise<unknown>): void {
    if (pushes.some(({ options }) => options.attempts === 1)) return this.#holdOffFor(response)
    const jobs = pushes.filter(({ options }) => startOf(options, 0) === undefined).length
    if (pushes.length === 1 && jobs === 1) this.#stream.onPush(response, this.#roomInStream())
    else this.#stream.end()
    if (jobs === 0 || this.#stream.isPacing()) return undefined
    const taker = [...this.#takers.values()].find((one) => this.#mayTake(one, jobs))
    if (taker === undefined) return undefined
    const push = { taker, jobs }
    const onResponse = (): void => {
      if (this.#unfollowed === push) this.#unfollowed = undefined
      this.#expectNextPush()
    }
    this.#unfollowed = push
    response.then(onResponse, onResponse)
    if (this.#deferred === undefined) return this.#takeIfIdle()
    return this.#deferred.splice(0).forEach((send) => send())
  }

  /** How many jobs may gather for one take. None while a worker that waits would leave a backlog, or a limit, unused. */
  #roomInStream(): number {
    let slots = 0
    for (const taker of this.#takers.values()) {
      if (taker.backlog() > 0 || !this.#mayTake(taker, 0)) return 0
      slots += taker.idleSlots()
    }
    return slots
  }

  onClaimed(jobs: number): void {
    this.#stream.onClaimed(jobs)
  }

  /** Whether `sendBehindPush` may wait beyond this turn. */
  isPacing(): boolean {
    return this.#stream.isPacing()
  }

  /**
   * The producer's next push now races through the microtasks with a quick handler's completion, or with a woken worker's
   * take. Until the turn ends, each waits for the other, so that the push needs no take of its own.
   */
  #expectNextPush(): void {
    const { endOfTurn } = this.#world
    if (this.#deferred !== undefined || endOfTurn === undefined) return
    const deferred: (() => void)[] = []
    this.#deferred = deferred
    endOfTurn(() => {
      this.#deferred = undefined
      for (const send of deferred) send()
      this.#takeIfIdle()
    })
  }

  /** Whether a request that is sent now could get ahead of the next push. */
  expectsPush(): boolean {
    return this.#stream.isPacing() || (this.#deferred !== undefined && this.#unfollowed === undefined)
  }

  /**
   * In a stream, calls `send` after one of its pushes. In the turn of another push's response, calls it after the next
   * push, or when the turn ends. Otherwise does nothing.
   */
  sendBehindPush(send: () => void): void {
    if (this.#stream.isPacing()) this.#stream.hold(send)
    else this.#deferred?.push(send)
  }

  /** How many jobs of a push in flight the request that `taker` sends now should take. */
  followPush(taker: EagerTaker): number {
    if (this.#unfollowed?.taker !== taker) return 0
    const { jobs } = this.#unfollowed
    this.#unfollowed = undefined
    return this.#mayTake(taker, jobs) ? jobs : 0
  }

  #mayTake(taker: EagerTaker, jobs: number): boolean {
    const { settings, pacer } = taker.session
    if (this.#singleAttemptPushes > 0 || this.#world.clock.monotonicMs() < this.#notBeforeMs) return false
    // Under limits, slots also sleep beside a backlog. This rules out a default of one attempt, too.
    if (settings.paused || !allowsPrefetch(settings)) return false
    // Handlers that compute have always finished by the next push, so this process would run them all.
    if (pacer.hasComputedRecently()) return false
    return jobs <= taker.idleSlots()
  }

  #takeIfIdle(): void {
    const taker = this.#unfollowed?.taker
    if (taker === undefined || [...this.#takers.values()].some((one) => one.isBusy())) return
    const jobs = this.followPush(taker)
    if (jobs === 0) return
    // The job before these may still be free. Each take would then claim its push's predecessor, for which the leader has
    // woken a worker in vain.
    const most = Math.min(jobs + 1, taker.idleSlots())
    // A stream of duplicates, or of transactions whose conditions fail, would otherwise cost twice the entries.
    void taker.takeEagerly(most).then((hasClaimed) => hasClaimed || this.#holdOff())
  }

  /**
   * If the process exits right after its push, an eager take costs the job an attempt, which here is the only one. A take
   * claims the first free job, so none may follow a later push either.
   */
  #holdOffFor(response: Promise<unknown>): void {
    const onResponse = (): void => {
      this.#singleAttemptPushes--
      this.#holdOff()
    }
    this.#singleAttemptPushes++
    this.#stream.stopPacing()
    response.then(onResponse, onResponse)
  }

  #holdOff(): void {
    this.#notBeforeMs = this.#world.clock.monotonicMs() + HOLD_OFF_MS
  }
}
