/** Runs the `onStart` hooks one at a time, and ends what each has started. */
import { exceptionReporter, type Warn } from '../../../platform/base/index.ts'
import { Hooks, type Hook } from './hooks.ts'

/** Waits until the store is ready, and runs `steps` until they meet no transient error. */
type SetUp = (steps: () => Promise<void>) => Promise<void>

type HookRun = {
  readonly cancel: AbortController
  readonly hook: Hook
  /** For the workers and repeated jobs that the run has started. */
  readonly stops: (() => void)[]
  result: unknown
}

export class StartHooks {
  readonly hooks: Hooks
  readonly #setUp: SetUp
  readonly #warn: Warn
  readonly #runs = new Map<Hook, HookRun>()
  readonly #cleanUps = new Map<Promise<unknown>, Hook>()
  #queue: Promise<unknown> = Promise.resolve()
  running: Hook | undefined

  constructor(setUp: SetUp, warn: Warn) {
    this.hooks = new Hooks('onStart', (hook) => this.#end(hook))
    this.#setUp = setUp
    this.#warn = warn
  }

  /** Runs those of the hooks that have not run yet, and rejects at the first that fails. */
  async run(hooks: Iterable<Hook>): Promise<void> {
    const running = this.#queue.then(async () => {
      for (const hook of hooks) if (this.#isDue(hook)) await this.#setUp(async () => this.#attempt(hook))
    })
    this.#queue = running.catch(() => undefined)
    return running
  }

  /** Runs no more hooks, and aborts the signals. */
  abort(): void {
    this.hooks.all.clear()
    this.interrupt()
  }

  /** Aborts the signals of the hooks that have run. After `cleanUp` they may run again. */
  interrupt(): void {
    for (const { cancel } of this.#runs.values()) cancel.abort()
  }

  /** Resolves once the clean-ups have finished. */
  async cleanUp(): Promise<void> {
    for (const hook of [...this.#runs.keys()].reverse()) this.#end(hook)
    await this.#queue
    await this.cleanedUp()
  }

  /** Resolves once the clean-ups that have begun have finished. */
  async cleanedUp(): Promise<void> {
    await Promise.all(this.#cleanUps.keys())
  }

  /** What `cleanUp` still waits for. */
  get unfinished(): readonly string[] {
    const cleanUps = [...this.#cleanUps.values()].map(({ label }) => `the clean-up of ${label}`)
    return this.running === undefined ? cleanUps : [this.running.label, ...cleanUps]
  }

  #isDue(hook: Hook): boolean {
    return this.hooks.all.has(hook) && !this.#runs.has(hook)
  }

  async #attempt(hook: Hook): Promise<void> {
    // The predecessor may hold a port.
    await this.cleanedUp()
    if (!this.#isDue(hook)) return
    const run: HookRun = { hook, cancel: new AbortController(), stops: [], result: undefined }
    this.#runs.set(hook, run)
    this.running = hook
    try {
      run.result = await hook.run(run.cancel.signal, {
        type: 'onStart',
        stops: run.stops,
      })
    } catch (error) {
      this.#end(hook)
      throw error
    } finally {
      this.running = undefined
      if (this.#runs.get(hook) !== run) this.#cleanUp(run)
    }
  }

  #end(hook: Hook): void {
    const run = this.#runs.get(hook)
    if (run === undefined) return
    this.#runs.delete(hook)
    run.cancel.abort()
    this.#cleanUp(run)
  }

  #cleanUp({ hook, stops, result }: HookRun): void {
    for (const stop of stops.splice(0)) stop()
    const done = close(result)
      .catch(exceptionReporter(this.#warn, `the clean-up of ${hook.label}`))
      .finally(() => this.#cleanUps.delete(done))
    this.#cleanUps.set(done, hook)
  }
}

async function close(result: unknown): Promise<unknown> {
  if (typeof result === 'function') return (result as () => unknown)()
  const closable = result as { readonly close?: () => unknown } | null | undefined
  return typeof closable?.close === 'function' ? closable.close() : undefined
}
