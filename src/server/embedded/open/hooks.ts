/**
 * The hooks of one kind that are in force. A framework evaluates a module again after an edit, and once for each bundle,
 * so a hook replaces the one that an earlier evaluation registered at the same place.
 */
import { refuse } from '../../../platform/base/index.ts'
import type { Callee } from '../../../platform/world/index.ts'
import type { Evaluation } from '../hot-reload/activities.ts'
import type { OpenHost } from './host.ts'

/** One call of `Skein.open`. */
export type Opening = {
  readonly host: OpenHost
  readonly evaluation: Evaluation
  /** It came after `start`, and so is taken for a repetition of an earlier one. */
  readonly isRepetition: boolean
  /** Whether the running code was called by the module that made the call. */
  readonly isInOwnModule: () => boolean
}

export type HookBody = (signal: AbortSignal) => unknown

export type Hook = {
  readonly opening: Opening
  readonly place: string
  readonly source: string
  readonly run: (signal: AbortSignal, callee: Callee) => unknown
}

export const isOfOwnModule = ({ place }: Hook): boolean => place.startsWith('#')

/** How many hooks a module has registered, and whether it has awaited anything since. */
type Count = { hooks: number; isOver: boolean }

export class Hooks {
  readonly all: Set<Hook> = new Set()
  readonly #name: 'onStart' | 'onDrain'
  readonly #onRemoved: (hook: Hook, successor?: Hook) => void
  readonly #counts = new WeakMap<Opening, Map<string, Count>>()

  constructor(name: 'onStart' | 'onDrain', onRemoved: (hook: Hook, successor?: Hook) => void = () => {}) {
    this.#name = name
    this.#onRemoved = onRemoved
  }

  /** Returns undefined if the same code is in force already. */
  add(opening: Opening, run: HookBody, isStarted: boolean): Hook | undefined {
    if (typeof run !== 'function') refuse('invalid-request', `skein.${this.#name} takes a function`)
    const { bind, callContext } = opening.host
    const bound = bind((signal: AbortSignal, callee: Callee) => callContext.run(callee, () => run(signal)))
    const hook = { opening, place: this.#placeOf(opening, isStarted), source: String(run), run: bound }
    const predecessor = [...this.all].findLast((other) => replaces(hook, other))
    if (opening.host.mode === 'production' && predecessor?.source === hook.source) return undefined
    if (predecessor !== undefined) this.#remove(predecessor, hook)
    this.all.add(hook)
    return hook
  }

  /** Removes the hooks of the module that has opened the store. Those of other modules wait for their successors. */
  retire(opening: Opening): void {
    for (const hook of this.all) if (hook.opening === opening && isOfOwnModule(hook)) this.#remove(hook)
  }

  #remove(hook: Hook, successor?: Hook): void {
    this.all.delete(hook)
    this.#onRemoved(hook, successor)
  }

  /** The module, unless it has opened the store, and the hook's position in it. */
  #placeOf(opening: Opening, isStarted: boolean): string {
    const { mode, callers } = opening.host
    const module = opening.isInOwnModule() ? '' : [...new Set(callers())].join()
    const counts = this.#counts.get(opening) ?? new Map<string, Count>()
    const count = counts.get(module) ?? { hooks: 0, isOver: false }
    this.#counts.set(opening, counts.set(module, count))
    // A module that only imports the store is evaluated again without a call of `Skein.open`.
    if (count.isOver && isStarted && module !== '' && mode === 'development') count.hooks = 0
    count.isOver = false
    void Promise.resolve().then(() => (count.isOver = true))
    return `${module}#${count.hooks++}`
  }
}

function replaces({ opening, place, source }: Hook, other: Hook): boolean {
  if (place !== other.place) return false
  if (opening === other.opening) return true
  // Without an edit, other code is that of another module which opens the same directory.
  return opening.isRepetition && (opening.host.mayBeReload || unminified(source) === unminified(other.source))
}

/** Each bundle chooses its own short names. */
const unminified = (source: string): string => source.replace(/(?<![\w$.'"])[a-z_$][\w$]?(?![\w$])/gi, '_')
