/**
 * Lets `Skein.start` run in the lab's sandbox, which sets the global named `SANDBOX_KEY`. It is global because an
 * application's bundle may contain a second copy of this file.
 */
import type { World } from '../index.ts'
import { asyncContext } from './async-context.ts'

const SANDBOX_KEY = 'skein.sandbox'

export type Sandbox = {
  readonly world: World
  /** That of `src/server`, whose type this layer cannot name. Sandboxed code cannot await its import. */
  readonly startServer: unknown
  /** Replaces the options of `Skein.start` that this World cannot serve. */
  readonly adapt: <Options extends object>(options: Options) => Options
}

/** Undefined unless the running code is that of a sandboxed process. */
export const currentSandbox = (): Sandbox | undefined =>
  (globalThis as { readonly [SANDBOX_KEY]?: () => Sandbox | undefined })[SANDBOX_KEY]?.()

/** The World of the sandboxed process, which outlives `stop`. */
export function sandboxWorld(): (World & { stop(): void }) | undefined {
  const world = currentSandbox()?.world
  return world && { ...world, asyncContext, stop() {} }
}
