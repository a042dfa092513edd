/** `Skein.open`: each call gets a handle of its own, which knows what it has started, for a hot reload and for `stop`. */
import { createSignals } from '../../../client/index.ts'
import { refuse } from '../../../platform/base/index.ts'
import { endOfStream, type Callee } from '../../../platform/world/index.ts'
import { SHUTDOWN } from '../hot-reload/activities.ts'
import { changedSettings, refuseChanges } from '../hot-reload/shared-server.ts'
import { trackedClient, type Tracking } from '../hot-reload/tracked-client.ts'
import type { OnEvent } from '../runtime.ts'
import { deferredQueue } from './deferred-queue.ts'
import type { HookArguments, Opening } from './hooks.ts'
import type { OpenHost } from './host.ts'
import { OpenedDirectory } from './opened-directory.ts'
import { resolveOpenOptions, type ResolvedOpenOptions } from './options.ts'
import { stoppedError } from './state.ts'
import type { OpenedSkein, OpenOptions, TemporaryOptions } from './types.ts'

const signals = createSignals()

/** A build has neither the secrets nor the addresses of production, and opens nothing. */
const BUILD_OPTIONS: OpenOptions = { dataDirectory: 'unopened' }

/** `directories` has those of the process, by absolute path. */
export function openSkein(
  host: OpenHost,
  directories: Map<string, OpenedDirectory>,
  given: OpenOptions | TemporaryOptions,
  onEvent: OnEvent | undefined,
): OpenedSkein {
  if (onEvent !== undefined && typeof onEvent !== 'function')
    refuse('invalid-request', 'the second argument of Skein.open must be a function, which receives events')
  const options = resolveOpenOptions(host, host.runningBuild() === undefined ? given : BUILD_OPTIONS)
  const directory = directoryOf(host, directories, options)
  const client = directory.clientFor(host)
  const isInOwnModule = ownModuleCheck(host)
  const evaluation = directory.activities.begin({
    file: host.file,
    isProduction: !host.mayBeReload,
    isInStartModule: () => host.mode !== 'development' || directory.isStartingUp || isInOwnModule(),
  })
  const listeners = { onEvent: host.bind(onEvent), onCall: host.bind(options.client.onCall) }
  const opening = { host, evaluation, listeners, isInOwnModule }
  directory.addHandle(opening)
  evaluation.retired.addEventListener(
    'abort',
    () => evaluation.retired.reason === SHUTDOWN || directory.retire(opening),
  )
  const handle = handleOf(directory, opening)
  return { client: trackedClient(client, trackingOf(directory, opening, handle.signal)), ...handle }
}

const isIn = ({ callContext }: OpenHost, type: Callee['type']): boolean => callContext.getStore()?.type === type

function handleOf(directory: OpenedDirectory, opening: Opening): Omit<OpenedSkein, 'client'> {
  const { host } = opening
  const stopping = new AbortController()
  const { signal } = stopping
  if (directory.signal.aborted) stopping.abort()
  const unsubscribe = signals.on(directory.signal, () => stopping.abort())
  let role: { readonly type: 'user' | 'owner' } | { readonly type: 'released'; readonly done: Promise<void> } = {
    type: 'user',
  }
  const start = async (): Promise<void> => {
    if (role.type === 'released') throw stoppedError()
    role = { type: 'owner' }
    // A hook must not wait for itself.
    return isIn(host, 'onStart') && directory.isStartingUp ? undefined : directory.start()
  }
  const stop = async (): Promise<void> => {
    if (isIn(host, 'onDrain') && signal.aborted) return undefined
    if (role.type === 'released') return role.done
    if (role.type === 'owner' || directory.isLastHandle(opening)) return directory.stop()
    const done = Promise.resolve().then(async () => directory.release(opening, signal))
    directory.removeHandle(opening)
    role = { type: 'released', done }
    unsubscribe()
    stopping.abort()
    return done
  }
  return {
    signal,
    onStart: (...given: HookArguments) => void (role.type === 'released' || directory.onStart(opening, given)),
    onDrain: (...given: HookArguments) => void (role.type === 'released' || directory.onDrain(opening, given)),
    start,
    readiness: async () => directory.readiness(),
    async server() {
      if (directory.options.temporary?.hasPort === false)
        refuse('invalid-request', 'a temporary store has no port', "Give it one, as with listen: '127.0.0.1:0'.")
      const { address, server } = await (role.type === 'released' ? directory.link() : directory.use(opening))
      return { address, isLocal: server !== undefined }
    },
    leave: async (limits) => directory.leave(opening, limits),
    stop,
    [Symbol.asyncDispose]: stop,
  }
}

/** What the handle's client does differently in a job, a hook or a request. `stopping` is the handle's signal. */
function trackingOf(directory: OpenedDirectory, { host, evaluation }: Opening, stopping: AbortSignal): Tracking {
  // These may finish during a stop, and would take the end of a watch for a result.
  const outlastsDrain = (): boolean => isIn(host, 'job') || isIn(host, 'shutdown')
  // What a handover ends comes back only with a start hook, a job or a request.
  const noteOrigin = (): void => {
    if (host.callContext.getStore() === undefined) directory.noteUnrepeatable()
  }
  return {
    ...evaluation,
    interrupted() {
      noteOrigin()
      return evaluation.interrupted()
    },
    add(activity) {
      const callee = host.callContext.getStore()
      const hook = callee?.type === 'onStart' ? callee : undefined
      const remove = evaluation.add({ ...activity, isIndependent: !host.hasFramework || hook !== undefined })
      if (hook === undefined) directory.noteUnrepeatable()
      hook?.stops.push(activity.stop)
      return remove
    },
    addStream(close) {
      noteOrigin()
      return outlastsDrain() ? () => undefined : evaluation.addStream(close)
    },
    onStreamEnded() {
      const callee = host.callContext.getStore()
      const isInRequest = callee?.type === 'request' && !callee.hasResponded()
      if (stopping.aborted || directory.hasHandedOver) throw endOfStream()
      // An unhandled rejection in a background loop would end the development server.
      if (evaluation.retired.aborted && isInRequest) throw endOfStream()
    },
    mayContinue: (limits) => outlastsDrain() || (!host.mayBeReload && limits?.timeoutMs !== undefined),
    onceStarted: (begin) => directory.defer({ begin, cancel() {} }),
    adaptQueue: (queue) => deferredQueue(queue, host, (deferred) => directory.defer(deferred)),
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
  const known =
    directories.get(path) ??
    (host.mayBeReload && !options.mayChoosePort ? [...directories.values()].find(hasPort) : undefined)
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
