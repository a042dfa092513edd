/**
 * The hooks of one kind that are in force. A framework evaluates a module again after an edit, and once for each bundle.
 * A name identifies a hook across those evaluations. Under a framework, so does the place of a hook without a name.
 */
import type { ClientOptions } from '../../../client/index.ts'
import { refuse } from '../../../platform/base/index.ts'
import type { Callee } from '../../../platform/world/index.ts'
import type { Evaluation } from '../hot-reload/activities.ts'
import type { OnEvent } from '../runtime.ts'
import type { OpenHost } from './host.ts'

/** One call of `Skein.open`. */
export type Opening = {
  readonly host: OpenHost
  readonly evaluation: Evaluation
  readonly listeners: { readonly onEvent: OnEvent | undefined; readonly onCall: ClientOptions['onCall'] }
  /** It came after `start`, and so is taken for a repetition of an earlier one. */
  readonly isRepetition: boolean
  /** Whether the running code was called by the module that made the call. */
  readonly isInOwnModule: () => boolean
}

export type HookBody = (signal: AbortSignal) => unknown
export type HookArguments = readonly [run: HookBody] | readonly [name: string, run: HookBody]

export type Hook = {
  readonly opening: Opening
  readonly name: string | undefined
  /** For warnings, such as `the onStart hook "mail worker"`. */
  readonly label: string
  readonly place: string
  readonly source: string
  readonly run: (signal: AbortSignal, callee: Callee) => unknown
}

export const isOfOwnModule = ({ place }: Hook): boolean => place.startsWith('#')

/** How many hooks a module has registered, and whether it has awaited anything since. */
type Count = { hooks: number; isOver: boolean }

export class Hooks {
  readonly all: Set<Hook> = new Set()
  readonly #kind: 'onStart' | 'onDrain'
  readonly #isStrict: boolean
  readonly #onRemoved: (hook: Hook, successor?: Hook) => void
  readonly #counts = new WeakMap<Opening, Map<string, Count>>()
  /** Those since the last `await`, which no reload can have repeated. */
  readonly #fresh = new Set<Hook>()

  constructor(
    kind: 'onStart' | 'onDrain',
    isStrict: boolean,
    onRemoved: (hook: Hook, successor?: Hook) => void = () => {},
  ) {
    this.#kind = kind
    this.#isStrict = isStrict
    this.#onRemoved = onRemoved
  }

  /** Returns undefined if the same hook is in force already. */
  add(opening: Opening, given: HookArguments, isStarted: boolean): Hook | undefined {
    const hook = this.#hookOf(opening, given, isStarted)
    if (
      [...this.#fresh].some((other) => other.opening === opening && hook.name !== undefined && other.name === hook.name)
    )
      refuse('invalid-request', `${hook.label} is registered twice`, 'Give each hook a name of its own.')
    this.#fresh.add(hook)
    void Promise.resolve().then(() => this.#fresh.delete(hook))
    const predecessor = [...this.all].findLast((other) => replaces(hook, other))
    const isSameCode = predecessor !== undefined && (hook.name !== undefined || predecessor.source === hook.source)
    if (opening.host.mode === 'production' && isSameCode) return undefined
    if (predecessor !== undefined) this.#remove(predecessor, hook)
    this.all.add(hook)
    return hook
  }

  /** Removes the hooks of the module that has opened the store. Those of other modules wait for their successors. */
  retire(opening: Opening): void {
    for (const hook of this.all) if (hook.opening === opening && isOfOwnModule(hook)) this.#remove(hook)
  }

  /** Removes and returns all the hooks of a handle. */
  release(opening: Opening): readonly Hook[] {
    const hooks = [...this.all].filter((hook) => hook.opening === opening)
    for (const hook of hooks) this.#remove(hook)
    return hooks
  }

  #hookOf(opening: Opening, given: HookArguments, isStarted: boolean): Hook {
    const kind = this.#kind
    const { bind, callContext, hasFramework } = opening.host
    const [name, run] = typeof given[0] === 'string' ? [given[0], given[1]] : [undefined, given[0]]
    if (typeof run !== 'function' || name === '')
      refuse('invalid-request', `skein.${kind} takes a function, or a name and a function`)
    if (name === undefined && hasFramework && this.#isStrict)
      refuse(
        'invalid-request',
        `with strict, a hook needs a name under Next.js, Nuxt and Vite, which evaluate a module several times`,
        `Write skein.${kind}('mail worker', hook).`,
      )
    return {
      opening,
      name,
      label: name === undefined ? `an ${kind} hook` : `the ${kind} hook ${JSON.stringify(name)}`,
      place: this.#placeOf(opening, isStarted),
      source: String(run),
      run: bind((signal: AbortSignal, callee: Callee) => callContext.run(callee, () => run(signal))),
    }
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

function replaces({ opening, name, place, source }: Hook, other: Hook): boolean {
  if (name !== undefined || other.name !== undefined) return name === other.name
  if (!opening.host.hasFramework || place !== other.place) return false
  if (opening === other.opening) return true
  // Without an edit, other code is that of another module which opens the same directory.
  return opening.isRepetition && (opening.host.mayBeReload || unminified(source) === unminified(other.source))
}

/** Each bundle chooses its own short names. */
const unminified = (source: string): string => source.replace(/(?<![\w$.'"])[a-z_$][\w$]?(?![\w$])/gi, '_')
