/** Runs the `onStart` hooks one at a time, and ends what each has started. */
import { exceptionReporter, type Warn } from '../../../platform/base/index.ts'
import type { Activity } from '../hot-reload/activities.ts'
import { Hooks, type Hook } from './hooks.ts'

/** Waits until the store is ready, and runs `steps` until they meet no transient error. */
type SetUp = (steps: () => Promise<void>) => Promise<void>

type HookRun = {
  readonly cancel: AbortController
  /** The workers and repeated jobs that began during the run. */
  activities: readonly Activity[]
  result: unknown
}

export class StartHooks {
  readonly hooks: Hooks = new Hooks('onStart', (hook, successor) => this.#end(hook, successor))
  readonly #setUp: SetUp
  readonly #report: (thrown: unknown) => void
  readonly #runs = new Map<Hook, HookRun>()
  readonly #cleanUps = new Set<Promise<unknown>>()
  #queue: Promise<unknown> = Promise.resolve()
  running: Hook | undefined

  constructor(setUp: SetUp, warn: Warn) {
    this.#setUp = setUp
    this.#report = exceptionReporter(warn, 'the clean-up of an onStart hook')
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
    for (const { cancel } of this.#runs.values()) cancel.abort()
  }

  /** Resolves once the clean-ups have finished. */
  async cleanUp(): Promise<void> {
    for (const hook of [...this.#runs.keys()].reverse()) this.#end(hook)
    await this.#queue
    await Promise.all(this.#cleanUps)
  }

  #isDue(hook: Hook): boolean {
    return this.hooks.all.has(hook) && !this.#runs.has(hook)
  }

  async #attempt(hook: Hook): Promise<void> {
    // The predecessor may hold a port.
    await Promise.all(this.#cleanUps)
    if (!this.#isDue(hook)) return
    const { running } = hook.opening.evaluation
    const before = new Set(running())
    const run: HookRun = { cancel: new AbortController(), activities: [], result: undefined }
    this.#runs.set(hook, run)
    this.running = hook
    try {
      run.result = await hook.run(run.cancel.signal, { type: 'onStart', isNamed: false, stops: [] })
    } catch (error) {
      this.#end(hook)
      throw error
    } finally {
      this.running = undefined
      run.activities = running().filter((activity) => !before.has(activity))
      if (this.#runs.get(hook) !== run) this.#cleanUp(run, true)
    }
  }

  #end(hook: Hook, successor?: Hook): void {
    const run = this.#runs.get(hook)
    if (run === undefined) return
    this.#runs.delete(hook)
    run.cancel.abort()
    // Another bundle may have other hooks, so its workers replace only those of the same queue.
    this.#cleanUp(run, successor === undefined || successor.opening === hook.opening)
  }

  #cleanUp({ activities, result }: HookRun, stopsActivities: boolean): void {
    if (stopsActivities) for (const activity of activities) activity.stop()
    const done = close(result)
      .catch(this.#report)
      .finally(() => this.#cleanUps.delete(done))
    this.#cleanUps.add(done)
  }
}

async function close(result: unknown): Promise<unknown> {
  if (typeof result === 'function') return (result as () => unknown)()
  const closable = result as { readonly close?: () => unknown } | null | undefined
  return typeof closable?.close === 'function' ? closable.close() : undefined
}
