/** The `Runtime` of `Skein.start`. */
import { SkeinError } from '../../../platform/base/index.ts'
import { bindContext } from '../../../platform/world/index.ts'
import {
  asyncContext,
  buildOutputOf,
  checkPersistence,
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

const OPTION_NAMES = { directory: '`dataDirectory`', backup: '`backup`', allow: '`allowEphemeral: true`' } as const

/** Refuses a data directory that a build or a deploy would erase. */
export async function checkPlace(directory: string, backupTarget: unknown, allowEphemeral: boolean): Promise<void> {
  const output = buildOutputOf(directory)
  if (output !== undefined) throw new SkeinError(output)
  if (allowEphemeral) return
  const target = typeof backupTarget === 'string' ? backupTarget : undefined
  await checkPersistence(directory, target, OPTION_NAMES)
}

export async function startOnNode(
  given: StartOptions | SingleServerOptions,
  listener: OnEvent | undefined,
  connect: Runtime['connect'],
): Promise<EmbeddedServer> {
  const onEvent = bindContext(asyncContext, listener)
  const runtime = nodeRuntime(connect)
  const options = currentSandbox()?.adapt(given) ?? given
  if (currentSandbox() === undefined && typeof options?.dataDirectory === 'string')
    await checkPlace(
      options.dataDirectory,
      options.backup === false ? undefined : options.backup?.to,
      options.allowEphemeral === true,
    )
  return startEmbedded(runtime, options, onEvent)
}
