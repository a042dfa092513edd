/** The interface of a fault kind: how its parameters are drawn, and how it is injected and healed. */
import { type Draws, drawsOf, type Seed } from '../sim/keyed-random.ts'
import type { SimServer } from '../cluster.ts'
import type { LinkEffect } from '../sim/link.ts'
import type { SimMessages } from '../message-faults.ts'
import type { Simulation } from '../sim/simulation.ts'
import type { LossBudget } from './loss-budget.ts'
import type { FaultKind, FaultParams, Target } from './fault.ts'
import type { Fields } from './param-validation.ts'
import type { Operator } from './operator.ts'
import type { Repairer } from './member-replacer.ts'
import type { FaultEnvironment } from './environment.ts'

/** The parts of a run that a fault can change. */
export type FaultContext = FaultEnvironment & {
  /** The server that fired the fault's trigger. */
  readonly there?: string
  /** Limits how many members may lose data. */
  readonly budget: LossBudget
  readonly repairer: Repairer
  readonly operator: Operator
}

export interface KindOf<Kind extends FaultKind> {
  /** Relative frequency of this fault kind in generated fault plans; 0 for never. */
  readonly weight: number
  /**
   * The fault's duration, as a multiple of the mean gap between faults: 0 if instantaneous, Infinity if it lasts until
   * all faults are healed.
   */
  readonly relativeDuration: number
  /** A validator for each of the fault's parameters. */
  readonly fields: Fields<FaultParams[Kind]>
  draw(chance: FaultRandom): FaultParams[Kind]
  /** Injects the fault and returns a function that heals it, or undefined if there was no target. */
  inject(stage: FaultContext, params: FaultParams[Kind]): (() => void) | undefined
}

/** The no-op heal function that instantaneous faults return. */
export const DONE = (): void => {}

/**
 * Resolves a fault's target to a server. Undefined if there is none, for example if the target is `leader` and the
 * cluster has no leader.
 */
export function resolve({ cluster, there, onTarget }: FaultContext, target: Target): SimServer | undefined {
  const isThere = target === 'there' && there !== undefined
  const server = isThere
    ? cluster.servers.find(({ name }) => name === there)
    : typeof target === 'number'
      ? cluster.servers[target]
      : cluster.leader()
  if (server !== undefined) onTarget?.(server.name)
  return server
}

/** Resolves a fault's targets to distinct servers. */
export function resolveAll(stage: FaultContext, targets: readonly Target[]): readonly SimServer[] {
  const found = targets.map((target) => resolve(stage, target)).filter((server) => server !== undefined)
  return [...new Set(found)]
}

/** A Skein server, whose Raft messages can be intercepted, as opposed to a process running a user's code. */
type Member = SimServer & { readonly messages: SimMessages }

/** Returns the servers that exchange Raft messages; empty for a single-server cluster. */
export function members({ cluster }: FaultContext): readonly Member[] {
  const found = cluster.servers.filter((server): server is Member => server.messages !== undefined)
  return found.length < 2 ? [] : found
}

/**
 * Resolves a fault's target to a server and calls `act` on it. Returns the heal function, or undefined if there is no
 * such server.
 */
export function withTarget(
  stage: FaultContext,
  target: Target,
  act: (server: SimServer) => (() => void) | void,
): (() => void) | undefined {
  const server = resolve(stage, target)
  return server === undefined ? undefined : (act(server) ?? DONE)
}

/** Applies a network fault to both directions of the link between two processes, which may be servers or clients. */
export function impairBetween(
  { simulation }: FaultContext,
  one: string,
  other: string,
  effect: LinkEffect,
): () => void {
  // A link needs both processes, even if this test case omits the client's operations.
  for (const name of [one, other]) simulation.process(name)
  return undoAll([simulation.link(one, other).impair(effect), simulation.link(other, one).impair(effect)])
}

/** Calls `act` at once and then every `everyMs`, until the returned function is called. */
export function repeat(simulation: Simulation, everyMs: number, act: () => void): () => void {
  let isOver = false
  const again = (): void => {
    if (isOver) return
    act()
    simulation.at(simulation.nowMs + everyMs, again)
  }
  again()
  return () => {
    isOver = true
  }
}

export function undoAll(undos: readonly (() => void)[]): () => void {
  return () => {
    for (const undo of undos) undo()
  }
}

/** The fraction of runs in which most faults hit the same server. */
const UNLUCKY = 0.2

/** Draws one fault's parameters. Draws are keyed by the fault's kind and number, so other faults do not affect them. */
export class FaultRandom {
  readonly servers: number
  readonly #isAimed: boolean
  /** The server that most faults hit in this run, if any, so that faults also land during its recovery. */
  readonly #unlucky: number | undefined
  readonly #draws: Draws
  #item = 0

  /** `isAimed`: the fault has a trigger, and usually hits the server that fires it. */
  constructor(seed: Seed, kind: FaultKind, number: number, servers: number, isAimed: boolean) {
    this.servers = servers
    this.#isAimed = isAimed
    this.#draws = drawsOf(seed, 'fault', `${kind}/${number}`)
    const luck = drawsOf(seed, 'swarm', 'unlucky')
    this.#unlucky = luck.fraction(0) < UNLUCKY ? luck.integer(1, servers) : undefined
  }

  /** Returns a number in [0, 1). */
  fraction(): number {
    return this.#draws.fraction(this.#item++)
  }

  /** Returns a whole number in [0, below). */
  integer(below: number): number {
    return this.#draws.integer(this.#item++, below)
  }

  one<T>(choices: readonly T[]): T {
    return choices[this.integer(choices.length)] as T
  }

  target(): Target {
    const u = this.fraction()
    const server = this.integer(this.servers)
    if (this.#isAimed && u < 0.6) return 'there'
    if (this.#unlucky !== undefined && u < 0.85) return this.#unlucky
    return u < (this.#isAimed ? 0.8 : 0.4) ? 'leader' : server
  }

  /**
   * Draws a fault's targets: usually one server, sometimes several or all. A cluster-wide power loss exposes data that
   * no server had synced.
   */
  targets(): readonly Target[] {
    const first = this.target()
    const u = this.fraction()
    if (u < 0.5) return [first]
    const count = u < 0.7 ? this.servers : 1 + this.integer(this.servers)
    const offset = this.integer(this.servers)
    return Array.from({ length: count }, (_, i) => (offset + i) % this.servers)
  }

  /**
   * Draws one side of a partition: one server, often the leader, or several, but never all servers of a multi-server
   * cluster.
   */
  some(): readonly Target[] {
    const first = this.target()
    if (this.fraction() < 0.5) return [first]
    return this.order().slice(0, Math.max(1, this.integer(this.servers)))
  }

  /** Returns the indexes of all servers in random order (Fisher–Yates shuffle). */
  order(): readonly number[] {
    const places = Array.from({ length: this.servers }, (_, i) => i)
    for (let left = places.length; left > 1; left--) {
      const at = this.integer(left)
      const last = places[left - 1] as number
      places[left - 1] = places[at] as number
      places[at] = last
    }
    return places
  }

  /** Draws whether a partition holds traffic or resets connections. */
  mode(): 'hold' | 'reset' {
    return this.fraction() < 0.7 ? 'hold' : 'reset'
  }
}
