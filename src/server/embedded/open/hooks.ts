/**
 * The hooks of one kind that are in force. A framework evaluates a module again after an edit, and once for each bundle.
 * A name identifies a hook across those evaluations, so a hook must have one there.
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
  /** Whether the module that has opened the store has registered it. */
  readonly isOfOwnModule: boolean
  readonly run: (signal: AbortSignal, callee: Callee) => unknown
}

export class Hooks {
  readonly all: Set<Hook> = new Set()
  readonly #kind: 'onStart' | 'onDrain'
  readonly #onRemoved: (hook: Hook) => void
  /** Those since the last `await`, which no reload can have repeated. */
  readonly #fresh = new Set<Hook>()

  constructor(kind: 'onStart' | 'onDrain', onRemoved: (hook: Hook) => void = () => {}) {
    this.#kind = kind
    this.#onRemoved = onRemoved
  }

  /** Returns undefined if the same hook is in force already. */
  add(opening: Opening, given: HookArguments): Hook | undefined {
    const hook = this.#hookOf(opening, given)
    if (
      [...this.#fresh].some((other) => other.opening === opening && hook.name !== undefined && other.name === hook.name)
    )
      refuse('invalid-request', `${hook.label} is registered twice`, 'Give each hook a name of its own.')
    this.#fresh.add(hook)
    void Promise.resolve().then(() => this.#fresh.delete(hook))
    const predecessor = hook.name === undefined ? undefined : [...this.all].find(({ name }) => name === hook.name)
    if (predecessor !== undefined && opening.host.mode === 'production') return undefined
    if (predecessor !== undefined) this.#remove(predecessor)
    this.all.add(hook)
    return hook
  }

  /** Removes the hooks of the module that has opened the store. Those of other modules wait for their successors. */
  retire(opening: Opening): void {
    for (const hook of this.all) if (hook.opening === opening && hook.isOfOwnModule) this.#remove(hook)
  }

  /** Removes and returns all the hooks of a handle. */
  release(opening: Opening): readonly Hook[] {
    const hooks = [...this.all].filter((hook) => hook.opening === opening)
    for (const hook of hooks) this.#remove(hook)
    return hooks
  }

  #hookOf(opening: Opening, given: HookArguments): Hook {
    const kind = this.#kind
    const { bind, callContext, hasFramework } = opening.host
    const [name, run] = typeof given[0] === 'string' ? [given[0], given[1]] : [undefined, given[0]]
    if (typeof run !== 'function' || name === '')
      refuse('invalid-request', `skein.${kind} takes a function, or a name and a function`)
    if (name === undefined && hasFramework)
      refuse(
        'invalid-request',
        'a hook needs a name under Next.js, Nuxt and Vite, which evaluate a module several times',
        `Write skein.${kind}('mail worker', hook).`,
      )
    return {
      opening,
      name,
      label: name === undefined ? `an ${kind} hook` : `the ${kind} hook ${JSON.stringify(name)}`,
      isOfOwnModule: opening.isInOwnModule(),
      run: bind((signal: AbortSignal, callee: Callee) => callContext.run(callee, () => run(signal))),
    }
  }

  #remove(hook: Hook): void {
    this.all.delete(hook)
    this.#onRemoved(hook)
  }
}
