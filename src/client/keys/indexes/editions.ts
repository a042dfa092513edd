/**
 * Decides whether an index of the first edition answers in place of its successor, which it does while the successor is
 * being built. The first use starts that build.
 */
import { SkeinError } from '../../../platform/base/index.ts'
import type { Clock } from '../../../platform/world/index.ts'
import { nameOfIndex } from '../../../protocol/wire/index.ts'
import type { CallOptions } from '../../rpc/index.ts'
import type { IndexSource } from './index-requests.ts'
import type { ViewDefinition } from './scopes.ts'

export type IndexEditions = { readonly current: ViewDefinition; readonly predecessor: ViewDefinition }

type EditionChoice = { readonly usesPredecessor: boolean; readonly isCreated: boolean; readonly untilMs: number }

const ASK_AGAIN_MS = 1_000
const FINAL: EditionChoice = { usesPredecessor: false, isCreated: true, untilMs: Infinity }
/** More than a space has indexes. */
const MAX_DECISIONS = 2_048

export class EditionChoices {
  readonly #requests: Pick<IndexSource, 'isReady' | 'create'>
  readonly #clock: Clock
  readonly #decisions = new Map<string, EditionChoice>()

  constructor(requests: Pick<IndexSource, 'isReady' | 'create'>, clock: Clock) {
    this.#requests = requests
    this.#clock = clock
  }

  async usesPredecessor(editions: IndexEditions, options: CallOptions | undefined): Promise<boolean> {
    const name = nameOfIndex(editions.current)
    const known = this.#decisions.get(name)
    if (known !== undefined && this.#clock.monotonicMs() < known.untilMs) return known.usesPredecessor
    const { timeoutMs, signal } = options ?? {}
    const limits = { ...(timeoutMs !== undefined && { timeoutMs }), ...(signal && { signal }) }
    const decision = await this.#decide(editions, known?.isCreated === true, limits)
    if (this.#decisions.size >= MAX_DECISIONS) this.#decisions.clear()
    if (this.#decisions.get(name) !== FINAL) this.#decisions.set(name, decision)
    return decision.usesPredecessor
  }

  async #decide(
    { current, predecessor }: IndexEditions,
    wasCreated: boolean,
    options: CallOptions | undefined,
  ): Promise<EditionChoice> {
    if (await this.#requests.isReady(current, options)) return FINAL
    const isCreated = wasCreated || (await this.#create(current, options))
    const usesPredecessor = await this.#requests.isReady(predecessor, options)
    return { usesPredecessor, isCreated, untilMs: this.#clock.monotonicMs() + ASK_AGAIN_MS }
  }

  /** A read must not fail for this write, as on a full disk. If no index can answer, its own query says why. */
  async #create(index: ViewDefinition, options: CallOptions | undefined): Promise<boolean> {
    try {
      await this.#requests.create(index, options)
      return true
    } catch (error) {
      if (!(error instanceof SkeinError)) throw error
      return false
    }
  }
}
