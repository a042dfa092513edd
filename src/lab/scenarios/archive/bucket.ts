/** A simulated bucket whose requests may be refused, go unanswered, or take effect after their caller has died. */
import type { ArchiveTarget } from '../../../ops/archive/index.ts'
import { inRange, type Target } from '../../../ops/backup/index.ts'
import { failure, SkeinError } from '../../../platform/base/index.ts'
import type { World } from '../../../platform/world/index.ts'
import type { Simulation } from '../../sim/simulation.ts'

const ONE_WAY_MS = { least: 3, most: 40 } as const
const LATE_MS = { least: 100, most: 900 } as const
const FATES = ['refused', 'unanswered', 'late'] as const

export type Method = 'get' | 'put' | 'list' | 'delete'
export type Upload = { readonly bytes: Uint8Array; readonly machine: string }

export class SimBucket {
  readonly files: Map<string, Uint8Array> = new Map()
  /** Everything that was ever stored, also what is pruned. */
  readonly uploads: Map<string, Upload> = new Map()
  readonly requests: Record<Method, number> = { get: 0, put: 0, list: 0, delete: 0 }
  isDown: boolean = false
  /** One request in this many fails. 0 for none. */
  failureOdds: number = 0
  /** Delays a request by the result, or refuses it. */
  intercept: ((method: Method, name: string, machine: string) => number | 'refuse' | undefined) | undefined
  readonly #simulation: Simulation
  readonly #hasConditionalWrites: boolean
  #draws = 0

  constructor(simulation: Simulation, hasConditionalWrites: boolean = true) {
    this.#simulation = simulation
    this.#hasConditionalWrites = hasConditionalWrites
  }

  open(world: Pick<World, 'clock'>, machine: string, isSingleWriter: boolean): ArchiveTarget {
    const { files } = this
    const request = async <T>(method: Method, name: string, act: () => T): Promise<T> =>
      this.#request(world, this.intercept?.(method, name, machine), method, act)
    const target: Target = {
      get: async (name) => request('get', name, () => files.get(name)?.slice()),
      put: async (name, given, only) => {
        const bytes = given.slice()
        return request('put', name, () => {
          if (only === 'new' && this.#hasConditionalWrites && files.has(name)) return false
          files.set(name, bytes)
          this.uploads.set(name, { bytes, machine })
          return true
        })
      },
      list: async (prefix, range) =>
        request('list', prefix, () => {
          const below = [...files].filter(([name]) => name.startsWith(prefix))
          return inRange(
            below.map(([name, { length }]) => ({ name, sizeBytes: length })),
            range,
          )
        }),
      delete: async (name) => request('delete', name, () => void files.delete(name)),
      hasConditionalWrites: async () => request('put', 'probe', () => this.#hasConditionalWrites),
    }
    return { location: 's3://bucket/store', target, cipher: undefined, isSingleWriter }
  }

  #below(limit: number): number {
    return this.#simulation.draws('archive', 'bucket').integer(this.#draws++, limit)
  }

  #between({ least, most }: { readonly least: number; readonly most: number }): number {
    return least + this.#below(most - least)
  }

  async #request<T>(
    { clock }: Pick<World, 'clock'>,
    intercepted: number | 'refuse' | undefined,
    method: Method,
    act: () => T,
  ): Promise<T> {
    const simulation = this.#simulation
    this.requests[method]++
    const fails = this.failureOdds > 0 && this.#below(this.failureOdds) === 0
    const fate =
      this.isDown || intercepted === 'refuse' ? 'refused' : fails ? FATES[this.#below(FATES.length)] : 'answered'
    const thereMs = this.#between(ONE_WAY_MS) + (typeof intercepted === 'number' ? intercepted : 0)
    return new Promise((resolve, reject) => {
      let effect: { readonly result: T } | undefined
      const takeEffect = (): T => (effect ??= { result: act() }).result
      const effectMs = fate === 'late' ? thereMs + this.#between(LATE_MS) : thereMs
      if (fate !== 'refused') simulation.at(simulation.nowMs + effectMs, () => void takeEffect())
      // The caller's own timer, which a crash cancels, a pause delays, and a leap of its clock fires early.
      clock.setTimer(thereMs + this.#between(ONE_WAY_MS), () =>
        fate === 'answered'
          ? resolve(takeEffect())
          : reject(new SkeinError(failure('unreachable', `the request was ${fate}`))),
      )
    })
  }
}
