/**
 * An inferred default gives an index a new name, although the program has not changed. So that its queries keep
 * answering, they read the index as it was declared until the new one is ready. The two have the same entries as long as
 * no record lacks the field.
 */
import { SkeinError } from '../../../platform/base/index.ts'
import { fieldOf, nameOfIndex, parseIndexedRecord } from '../../../protocol/wire/index.ts'
import type { CallOptions } from '../../rpc/index.ts'
import { Deadline, type DeadlineHost } from '../deadline.ts'
import type { IndexRead, IndexSource, IndexResult } from './index-requests.ts'
import { missedRecord, type Declared, type DeclaredIndexes } from './record-checks.ts'

/** `plain` is the index as it was declared, if the schema has added defaults. */
export type InferredIndex = Declared & { readonly plain: Declared | undefined }

type Availability =
  /** Ready, dropped or failed: the index itself answers or rejects. */
  | { readonly type: 'settled' }
  /** `refused`: the feature level, the user's permissions or a limit keep it from being created. */
  | { readonly type: 'building' | 'refused'; readonly untilMs: number }

const RECHECK_MS = { building: 250, refused: 5_000 } as const
const REFUSALS: readonly string[] = ['unimplemented', 'permission-denied', 'invalid-request', 'quota-exceeded']

const isRefusal = (error: unknown): boolean => error instanceof SkeinError && REFUSALS.includes(error.code)

export class PlainFallback {
  readonly #requests: IndexSource
  readonly #declared: DeclaredIndexes
  readonly #host: DeadlineHost
  /** By the name of the index with the defaults. */
  readonly #availability = new Map<string, Availability>()

  constructor(requests: IndexSource, declared: DeclaredIndexes, host: DeadlineHost) {
    this.#requests = requests
    this.#declared = declared
    this.#host = host
  }

  async query(index: InferredIndex, read: IndexRead, options: CallOptions | undefined): Promise<IndexResult> {
    const query = async (which: Declared, limits: CallOptions | undefined): Promise<IndexResult> =>
      this.#declared.observe(which, this.#requests.query(which.definition, read, limits))
    const { plain } = index
    if (plain === undefined) return query(index, options)
    const deadline = new Deadline(this.#host, options)
    const { type } = await this.#availabilityOf(index, deadline.limits())
    if (type === 'refused') {
      const result = await query(plain, deadline.limits())
      const lacking = lackingRecord(index, result)
      if (lacking !== undefined) throw missedRecord(plain, lacking.key, lacking.path, true)
      return result
    }
    // Writes need no longer suit the plain index.
    this.#declared.delete(plain.definition)
    if (type === 'building') {
      const result = await this.#requests.queryIfReady(plain.definition, read, deadline.limits())
      if (result !== undefined && lackingRecord(index, result) === undefined) return result
    }
    return query(index, deadline.limits())
  }

  async build(index: InferredIndex, options: CallOptions): Promise<void> {
    const build = async (which: Declared): Promise<unknown> =>
      this.#declared.observe(which, this.#requests.build(which.definition, options))
    try {
      await build(index)
      this.#availability.delete(nameOfIndex(index.definition))
    } catch (error) {
      if (index.plain === undefined || !isRefusal(error)) throw error
      await build(index.plain)
    }
  }

  async drop({ definition, plain }: InferredIndex, options: CallOptions): Promise<void> {
    if (plain !== undefined) {
      await this.#requests.drop(plain.definition, options)
      this.#declared.delete(plain.definition)
    }
    await this.#requests.drop(definition, options).catch((error: unknown) => {
      const cannotExist = plain !== undefined && error instanceof SkeinError && error.code === 'unimplemented'
      if (!cannotExist) throw error
    })
    this.#declared.delete(definition)
  }

  async #availabilityOf({ definition }: Declared, limits: CallOptions | undefined): Promise<Availability> {
    const { clock } = this.#host.world
    const name = nameOfIndex(definition)
    const known = this.#availability.get(name)
    if (known !== undefined && (known.type === 'settled' || clock.monotonicMs() < known.untilMs)) return known
    const type = await this.#requests.prepare(definition, limits).then(
      (isBuilding) => (isBuilding ? 'building' : 'settled'),
      (error: unknown) => {
        if (!isRefusal(error)) throw error
        return 'refused' as const
      },
    )
    const found: Availability =
      type === 'settled' ? { type } : { type, untilMs: clock.monotonicMs() + RECHECK_MS[type] }
    this.#availability.set(name, found)
    return found
  }
}

/** A record that the plain index has under null, and the other under a default. */
function lackingRecord({ layout, plain }: InferredIndex, { incomplete }: IndexResult) {
  const defaulted = layout.paths.filter((path, at) => path.fallback !== plain?.layout.paths[at]?.fallback)
  const lacking = incomplete.flatMap(({ key, value }) => {
    const record = parseIndexedRecord(value)
    return defaulted.filter((path) => fieldOf(record, path) === undefined).map((path) => ({ key, path }))
  })
  return lacking[0]
}
