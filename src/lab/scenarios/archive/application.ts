/** Runs the lanes against whichever machine serves, and records what was acknowledged when. */
import type { Client } from '../../../client/index.ts'
import { SkeinError } from '../../../platform/base/index.ts'
import { EPOCH_MS } from '../../sim/clock.ts'
import { kindAt, LANES, largeObjectAt, readPosition, work, write, type Position } from './lanes.ts'
import type { SiteMachine, Site } from './site.ts'

const MAX_PAUSE_MS = 160
const RETRY_MS = 200

/** Its times are wall times, which no fault of this scenario changes. */
export type LaneAck = Position & {
  readonly machine: string
  /** Unique to the attempt, and in its log entry. */
  readonly token: string | undefined
  readonly beganMs: number
  readonly acknowledgedMs: number
}

/** A span in which a large object was certain to exist on a machine. */
export type Lifetime = { readonly name: string; readonly machine: string; readonly fromMs: number; untilMs: number }

export class Application {
  readonly acknowledged: LaneAck[] = []
  readonly lifetimes: Lifetime[] = []
  /** The next position of each lane. */
  positions: number[] = LANES.map(() => 0)
  readonly #site: Site
  readonly #report: (problem: string) => void
  readonly #revisions = new Map<string, number>()
  #session: { readonly client: Client; readonly lanes: Promise<unknown>; readonly stopWorker: () => void } | undefined
  #attempts = 0

  constructor(site: Site, report: (problem: string) => void) {
    this.#site = site
    this.#report = report
  }

  get wallMs(): number {
    return EPOCH_MS + this.#site.simulation.nowMs
  }

  run(machine: SiteMachine): void {
    const client = this.#site.connect(machine, 5_000)
    const worker = work(client)
    const lanes = Promise.all(LANES.map(async (lane) => this.#runLane(client, machine.process.name, lane)))
    this.#session = { client, lanes, stopWorker: () => void worker.stop().catch(() => undefined) }
  }

  /** With `isAbrupt`, the writes in flight have an unknown outcome. */
  async halt(isAbrupt: boolean): Promise<void> {
    const session = this.#session
    this.#session = undefined
    session?.stopWorker()
    if (isAbrupt) session?.client.close()
    await session?.lanes
    session?.client.close()
  }

  /** Reads the position of each lane, and checks that it is at least `least`, and no write from nowhere. */
  async check(
    machine: SiteMachine,
    least: readonly number[],
    most: readonly number[],
    check: string,
  ): Promise<number[]> {
    const client = this.#site.connect(machine)
    const found: number[] = []
    for (const lane of LANES) {
      const position = await readPosition(client, lane)
      if (typeof position === 'string') throw new Halt(`prefix: ${position}`)
      const [low, high] = position
      if (high < (least[lane] as number))
        throw new Halt(`${check}: lane ${lane} is at ${high}, but had reached ${least[lane]}`)
      if (low > (most[lane] as number))
        throw new Halt(`no-later-write: lane ${lane} is at ${low}, but had reached only ${most[lane]}`)
      found.push(low)
    }
    client.close()
    return found
  }

  /** The position that each lane had reached on a machine by then, if it has acknowledged anything. */
  positionsAt({ process }: SiteMachine, wallMs: number): readonly (number | undefined)[] {
    const early = this.acknowledged.filter((ack) => ack.machine === process.name && ack.acknowledgedMs < wallMs)
    return LANES.map((lane) => {
      const last = early.findLast((ack) => ack.lane === lane)
      return last && last.position + 1
    })
  }

  async #runLane(client: Client, machine: string, lane: number): Promise<void> {
    const { simulation } = this.#site
    const pauses = simulation.draws('archive', `lane ${lane}`)
    await simulation.sleep(1)
    while (this.#session?.client === client) {
      const attempt = this.#attempts++
      const isDone = await this.#attempt(
        client,
        machine,
        { lane, position: this.positions[lane] as number },
        `tok${attempt}x`,
      )
      await simulation.sleep(isDone ? pauses.integer(attempt, MAX_PAUSE_MS) : RETRY_MS)
    }
  }

  async #attempt(client: Client, machine: string, at: Position, token: string): Promise<boolean> {
    const beganMs = this.wallMs
    const [kind, name] = [kindAt(at.position), largeObjectAt(at)]
    if (kind === 'delete' || kind === 'large')
      for (const lifetime of this.lifetimes)
        if (lifetime.name === name) lifetime.untilMs = Math.min(lifetime.untilMs, beganMs)
    try {
      const { hasToken, where = '', revision } = await write(client, at, token)
      const acknowledgedMs = this.wallMs
      this.acknowledged.push({ ...at, machine, token: hasToken ? token : undefined, beganMs, acknowledgedMs })
      if (kind === 'large') this.lifetimes.push({ name, machine, fromMs: acknowledgedMs, untilMs: Infinity })
      if (revision !== undefined) this.#noteRevision(`${where} for lane ${at.lane}`, revision)
      this.positions[at.lane] = at.position + 1
      return true
    } catch (error) {
      if (!(error instanceof SkeinError)) throw error
      return false
    }
  }

  #noteRevision(where: string, revision: number): void {
    const highest = this.#revisions.get(where) ?? 0
    if (revision <= highest)
      this.#report(`revisions-rise: ${where} has issued the revision ${revision} after ${highest}`)
    this.#revisions.set(where, Math.max(highest, revision))
  }
}

/** Ends a run whose later checks would only repeat this problem. */
export class Halt extends Error {}
