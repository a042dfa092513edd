/** Random workflows. Each named node has its own name, also in each turn of a loop. */
export type Program =
  /** Writes its name. A `flaky` one throws at first, and a `failing` one always. */
  | { readonly type: 'step' | 'flaky' | 'failing'; readonly name: string; readonly ms: number }
  /** A step of only the second release, or of only the first. */
  | { readonly type: 'added' | 'removed'; readonly name: string }
  | { readonly type: 'sleep'; readonly name: string; readonly ms: number }
  /** Consumes the oldest event of its channel and writes its name, or times out. */
  | { readonly type: 'wait'; readonly name: string; readonly channel: number; readonly ms: number }
  /** Awaits that are no steps. `join` awaits the workflow's `background`. */
  | { readonly type: 'io'; readonly ms: number }
  | { readonly type: 'progress' | 'join' | 'done' | 'thrown' }
  | { readonly type: 'sequence' | 'catch' | 'finally'; readonly first: Program; readonly second: Program }
  /** A race continues with the sequel of its winner. */
  | {
      readonly type: 'race' | 'all'
      readonly name: string
      readonly isNative: boolean
      readonly branches: readonly Program[]
      readonly sequels: readonly Program[]
    }

export type Workflow = { readonly main: Program; readonly background: Program }

export const CHANNELS = 2
export const DONE: Program = { type: 'done' }

export const sequence = (...parts: readonly Program[]): Program =>
  parts.reduceRight((second, first) => ({ type: 'sequence', first, second }))

export class Generator {
  readonly #fraction: () => number
  #names = 0

  constructor(fraction: () => number) {
    this.#fraction = fraction
  }

  pick<T>(...choices: readonly T[]): T {
    return choices[Math.floor(this.#fraction() * choices.length)] as T
  }

  workflow(): Workflow {
    if (this.pick(true, true, true, false))
      return { main: sequence(this.#program(2), this.#sleep(), this.#program(2), this.#step()), background: DONE }
    // Each turn of this loop races one long wait, which ends it.
    const isNative = this.pick(true, false)
    const turns = (left: number): Program => {
      if (left === 0) return DONE
      const branches = [{ type: 'join' } as const, this.#sleep()]
      const sequels = [DONE, turns(left - 1)]
      return sequence(this.#program(1), { type: 'race', name: this.#name(), isNative, branches, sequels })
    }
    return { main: turns(3), background: this.#wait() }
  }

  #program(depth: number): Program {
    if (depth === 0) return this.#leaf()
    const inner = (): Program => this.#program(this.pick(0, depth - 1, depth - 1))
    const type = this.pick('race', 'race', 'race', 'all', 'loop', 'catch', 'finally')
    if (type === 'race' || type === 'all') return this.#combination(type, inner)
    if (type === 'loop') return this.#loop(inner())
    const failing = sequence(inner(), { type: 'failing', name: this.#name(), ms: 0 })
    const branches = [failing, inner()]
    const beside = { type: 'all', name: this.#name(), isNative: false, branches, sequels: [] } as const
    return { type, first: this.pick(failing, beside, type === 'catch' ? beside : inner()), second: this.#step() }
  }

  #combination(type: 'race' | 'all', inner: () => Program): Program {
    const isNative = this.pick(true, false)
    // Nothing stores the winner of a native race that other I/O decides.
    const branch = (): Program => (isNative || this.pick(true, true, false) ? inner() : sequence(inner(), this.#io()))
    const branches = [branch(), this.pick(branch(), this.#sleep(), this.#wait())]
    return { type, name: this.#name(), isNative, branches, sequels: branches.map(() => this.#step()) }
  }

  #loop(body: Program): Program {
    const turn = (i: number): Program =>
      JSON.parse(JSON.stringify(body), (key, value: unknown) =>
        key === 'name' ? `${String(value)}.${i}` : value,
      ) as Program
    return sequence(turn(0), turn(1), turn(2))
  }

  #leaf(): Program {
    const deployed = { type: this.pick('added', 'added', 'removed'), name: this.#name() } as const
    const pipeline = sequence(this.#step(), this.pick(this.#io(), { type: 'progress' }, deployed), this.#step())
    return this.pick(this.#step(), this.#sleep(), this.#wait(), this.#wait(), pipeline, pipeline)
  }

  #step(): Program {
    return { type: this.pick('step', 'step', 'step', 'flaky'), name: this.#name(), ms: this.pick(0, 0, 20, 1_500) }
  }

  #sleep(): Program {
    return { type: 'sleep', name: this.#name(), ms: this.pick(20, 1_500, 4_000) }
  }

  #wait(): Program {
    return {
      type: 'wait',
      name: this.#name(),
      channel: Math.floor(this.#fraction() * CHANNELS),
      ms: this.pick(3_000, 20_000),
    }
  }

  #io(): Program {
    return { type: 'io', ms: this.pick(1, 5, 100) }
  }

  #name(): string {
    return `n${this.#names++}`
  }
}
