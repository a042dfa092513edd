/** The `Runtime` of `Skein.start`. */
import {
  currentSandbox,
  guardExitHandler,
  loadTracing,
  openNodeWorld,
  readPageFiles,
  sandboxWorld,
  warn,
} from '../../../platform/world/node/index.ts'
import { startEmbedded } from '../index.ts'
import type { EmbeddedServer, OnEvent, Runtime, SingleServerOptions, StartOptions } from '../index.ts'
import { startInThread } from './thread.ts'

export async function startOnNode(
  given: StartOptions | SingleServerOptions,
  onEvent: OnEvent | undefined,
  connect: Runtime['connect'],
): Promise<EmbeddedServer> {
  const runtime: Runtime = {
    openWorld: (onFail) =>
      sandboxWorld() ??
      openNodeWorld(onFail ? { tracing: loadTracing(), walThread: true, onFail } : { onFail: () => undefined }),
    startInThread,
    startServer: currentSandbox()?.startServer as Runtime['startServer'],
    // In a CommonJS bundle `import.meta.url` is undefined, so the files cannot be located.
    pageFiles: () => (currentSandbox() ? undefined : readPageFiles(import.meta.url)),
    connect,
    warn,
    guardExitHandler,
  }
  return startEmbedded(runtime, currentSandbox()?.adapt(given) ?? given, onEvent)
}
