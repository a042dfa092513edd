/** The `Runtime` of `Skein.start`. */
import { reportMistake, withStrictness } from '../../../platform/base/index.ts'
import { bindContext } from '../../../platform/world/index.ts'
import {
  absolutePath,
  asyncContext,
  buildOutputOf,
  callingFiles,
  currentSandbox,
  guardExitHandler,
  isProduction,
  loadTracing,
  openNodeWorld,
  readPageFiles,
  sandboxWorld,
  warn,
} from '../../../platform/world/node/index.ts'
import { startEmbedded, startShared, type ReloadHost, type SharedServers } from '../index.ts'
import type { EmbeddedServer, OnEvent, Runtime, SingleServerOptions, StartOptions } from '../index.ts'
import { openArchiveTarget } from './archive-target.ts'
import { startInThread } from './thread.ts'

/** Global, because each of an application's bundles may have a copy of this file. */
const SERVERS: unique symbol = Symbol.for('skein.servers')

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
  if (output !== undefined)
    reportMistake(
      withStrictness(options.strict === true, warn),
      'data-in-build-output',
      `${output.message}. ${output.hint}`,
    )
  // Without a directory, the ordinary start reports that.
  if (options?.hotReload !== true || typeof options.dataDirectory !== 'string')
    return startEmbedded(runtime, options, onEvent)
  // The first caller is `Skein.start`.
  const [startModule] = callingFiles(startOnNode, 1)
  return startShared(runtime, reloadHostOf(options.dataDirectory, startModule), options, onEvent)
}

function reloadHostOf(dataDirectory: string, startModule: string | undefined): ReloadHost {
  // Simulated processes share the globals, and must not share servers.
  const holder = (currentSandbox()?.world ?? globalThis) as { [SERVERS]?: SharedServers }
  const isInStartModule = (): boolean =>
    startModule !== undefined && callingFiles(isInStartModule).at(-1) === startModule
  return {
    servers: (holder[SERVERS] ??= { starts: new Map(), running: new Map() }),
    directory: absolutePath(dataDirectory),
    isProduction: isProduction(),
    isInStartModule,
  }
}
