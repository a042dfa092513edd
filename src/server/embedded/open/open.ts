/** `Skein.open`: each call gets a handle of its own, so that a hot reload knows what the old code has started. */
import { endOfStream, refuse } from '../../../platform/base/index.ts'
import type { Callee } from '../../../platform/world/index.ts'
import { changedSettings, refuseChanges } from '../hot-reload/shared-server.ts'
import { trackedClient } from '../hot-reload/tracked-client.ts'
import type { OnEvent } from '../runtime.ts'
import { deferredQueue } from './deferred-queue.ts'
import type { OpenHost } from './host.ts'
import { OpenedDirectory } from './opened-directory.ts'
import { resolveOpenOptions, type ResolvedOpenOptions } from './options.ts'
import type { OpenedSkein, OpenOptions } from './types.ts'

/** A build has neither the secrets nor the addresses of production, and opens nothing. */
const BUILD_OPTIONS: OpenOptions = { dataDirectory: 'unopened' }

/** `directories` has those of the process, by absolute path. */
export function openSkein(
  host: OpenHost,
  directories: Map<string, OpenedDirectory>,
  given: OpenOptions,
  onEvent: OnEvent | undefined,
): OpenedSkein {
  if (onEvent !== undefined && typeof onEvent !== 'function')
    refuse('invalid-request', 'the second argument of Skein.open must be a function, which receives events')
  const options = resolveOpenOptions(host, host.runningBuild() === undefined ? given : BUILD_OPTIONS)
  const directory = directoryOf(host, directories, options)
  const shared = directory.clientFor(host)
  if (onEvent !== undefined) directory.listeners.onEvent = host.bind(onEvent)
  directory.listeners.onCall = host.bind(options.client.onCall)
  const isInOwnModule = ownModuleCheck(host)
  const evaluation = directory.activities.begin({
    file: host.file,
    isProduction: !host.mayBeReload,
    isInStartModule: () => host.mode !== 'development' || directory.isStartingUp || isInOwnModule(),
  })
  const opening = { host, evaluation, isRepetition: !directory.isGuest, isInOwnModule }
  evaluation.retired.addEventListener('abort', () => directory.retire(opening))
  const isIn = (type: Callee['type']): boolean => host.callContext.getStore()?.type === type
  // These may finish, and would take the end of a watch for a result.
  const outlastsDrain = (): boolean => isIn('job') || isIn('shutdown')
  const onStreamEnded = (): void => {
    const callee = host.callContext.getStore()
    const isInRequest = callee?.type === 'request' && !callee.hasResponded()
    const mustThrow = directory.signal.aborted
      ? isInRequest || outlastsDrain() || options.strict
      : isInRequest && evaluation.retired.aborted
    if (mustThrow) throw endOfStream()
  }
  // A hook must not wait for itself.
  const start = async (): Promise<void> => (isIn('onStart') && directory.isStartingUp ? undefined : directory.start())
  const stop = async (): Promise<void> => (isIn('onDrain') && directory.signal.aborted ? undefined : directory.stop())
  return {
    client: trackedClient(shared, {
      ...evaluation,
      onStreamEnded,
      addStream: (close) => (outlastsDrain() ? () => undefined : evaluation.addStream(close)),
      mayContinue: (limits) => outlastsDrain() || (!host.mayBeReload && limits?.timeoutMs !== undefined),
      onceStarted: (begin) => directory.defer({ begin, cancel() {} }),
      adaptQueue: (queue) => deferredQueue(queue, host, (deferred) => directory.defer(deferred)),
    }),
    signal: directory.signal,
    onStart: (hook) => directory.onStart(opening, hook),
    onDrain: (hook) => directory.onDrain(opening, hook),
    start,
    readiness: async () => directory.readiness(),
    async server() {
      const { address, server } = await directory.use()
      return { address, isLocal: server !== undefined }
    },
    leave: async (limits) => directory.leave(limits),
    stop,
    [Symbol.asyncDispose]: stop,
  }
}

/** A bundle has many modules in one file. There, only the code before the next `await` counts. */
function ownModuleCheck({ file = '', callers }: OpenHost): () => boolean {
  let isSameTick = true
  void Promise.resolve().then(() => (isSameTick = false))
  return () => (isSameTick ? callers().includes(file) : callers().at(-1) === file)
}

function directoryOf(
  host: OpenHost,
  directories: Map<string, OpenedDirectory>,
  options: ResolvedOpenOptions,
): OpenedDirectory {
  const path = options.server.dataDirectory
  const { listen } = options.server
  const hasPort = (other: OpenedDirectory): boolean => other.currentLink?.address === listen
  const known = directories.get(path) ?? (host.mayBeReload ? [...directories.values()].find(hasPort) : undefined)
  if (known !== undefined) {
    const { settings, server } = known.options
    if (changedSettings(settings, options.settings).length === 0) return known
    if (known.isInUse) refuseChanges(server.listen, settings, options.settings)
  }
  const directory = new OpenedDirectory(host, options, () => {
    if (directories.get(path) === directory) directories.delete(path)
  })
  directories.set(path, directory)
  return directory
}
