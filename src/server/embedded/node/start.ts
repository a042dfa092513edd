/** The `Runtime` of `Skein.start`. */
import { SkeinError } from '../../../platform/base/index.ts'
import { bindContext } from '../../../platform/world/index.ts'
import {
  asyncContext,
  buildOutputOf,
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
import { openArchiveTarget } from './archive-target.ts'
import { startInThread } from './thread.ts'

export function nodeRuntime(connect: Runtime['connect']): Runtime {
  return {
    openWorld: (onFail) =>
      sandboxWorld() ??
      openNodeWorld(onFail ? { tracing: loadTracing(), walThread: true, onFail } : { onFail: () => undefined }),
    startInThread,
    openArchiveTarget,
    startServer: currentSandbox()?.startServer as Runtime['startServer'],
    // In a CommonJS bundle `import.meta.url` is undefined, so the files cannot be located.
    pageFiles: () => (currentSandbox() ? undefined : readPageFiles(import.meta.url)),
    connect,
    warn,
    guardExitHandler,
  }
}

export async function startOnNode(
  given: StartOptions | SingleServerOptions,
  listener: OnEvent | undefined,
  connect: Runtime['connect'],
): Promise<EmbeddedServer> {
  const onEvent = bindContext(asyncContext, listener)
  const runtime = nodeRuntime(connect)
  const options = currentSandbox()?.adapt(given) ?? given
  const isOnDisk = currentSandbox() === undefined && typeof options?.dataDirectory === 'string'
  const output = isOnDisk ? buildOutputOf(options.dataDirectory) : undefined
  if (output !== undefined) throw new SkeinError(output)
  return startEmbedded(runtime, options, onEvent)
}
