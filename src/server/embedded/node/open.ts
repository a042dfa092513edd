/** The `OpenHost` of `Skein.open`. */
import { VERSION } from '../../../platform/base/index.ts'
import { bindContext } from '../../../platform/world/index.ts'
import {
  abandonThreads,
  absolutePath,
  asyncContext,
  callingFiles,
  currentSandbox,
  exitWithError,
  handleStopSignals,
  ignoreEndsOfStreams,
  holdEventLoop,
  isUnderFramework,
  stackAbove,
  callContext,
  openSharedDirectory,
  placeOf,
  platformGracePeriodMs,
  reserveTemporaryDirectory,
  runningBuild,
  variable,
} from '../../../platform/world/node/index.ts'
import { inBackground, observed, openSkein } from '../index.ts'
import type { OnEvent, OpenedDirectory, OpenedSkein, OpenHost, OpenOptions, Runtime, ServerObserver } from '../index.ts'
import type { TemporaryOptions } from '../index.ts'
import { checkPlace, nodeRuntime } from './start.ts'
import { startInThread } from './thread.ts'

/** Global, because each of an application's bundles may have a copy of this file. Two versions share as two processes do. */
const DIRECTORIES: unique symbol = Symbol.for(`skein.directories@${VERSION}`)

/** A sandboxed process has a disk of its own, and no signals. */
const IN_SANDBOX = {
  gracePeriodMs: platformGracePeriodMs({}),
  absolutePath: (path) => path,
  reserveTemporaryDirectory: () => ({ path: `temporary-${currentSandbox()?.world.random.fraction()}`, remove() {} }),
  checkPlace: async () => undefined,
  placeOf: async () => ({ isLocal: true, network: undefined, ephemeral: undefined }),
  openSharedDirectory: undefined,
  handleStopSignals: undefined,
  ignoreEndsOfStreams: undefined,
  holdEventLoop: undefined,
} satisfies Partial<OpenHost>

/** Development servers add a query to import a module again. */
const withoutQuery = (file: string): string => file.replace(/\?.*/, '')

function backgroundRuntime(runtime: Runtime, observer: ServerObserver): Runtime {
  return {
    ...runtime,
    openWorld(onFail) {
      const world = runtime.openWorld(onFail)
      // Only that of a server can fail. The others are those of waits, which have a caller.
      if (onFail === undefined) return world
      return inBackground({ ...world, network: observed(world.network, observer.onConnection) })
    },
    startInThread: async (options, onEvent, fallback, signal) =>
      startInThread(options, onEvent, fallback, signal, observer),
  }
}

export function openOnNode(
  given: OpenOptions | TemporaryOptions,
  onEvent: OnEvent | undefined,
  { connect, connectThrough }: Pick<Runtime, 'connect'> & Pick<OpenHost, 'connectThrough'>,
): OpenedSkein {
  const sandbox = currentSandbox()
  const callers = (): readonly string[] => callingFiles(callers).map(withoutQuery)
  // The first caller is `Skein.open`.
  const [file] = callingFiles(openOnNode, 1)
  const mode = variable('NODE_ENV')
  const hasFramework = isUnderFramework(stackAbove(openOnNode))
  const runtime = nodeRuntime(connect)
  const host: OpenHost = {
    runtime,
    serverRuntime: (observer) => (sandbox ? runtime : backgroundRuntime(runtime, observer)),
    holdEventLoop,
    kill: abandonThreads,
    exit: () => (sandbox ? undefined : exitWithError()),
    connectThrough,
    mode,
    hasFramework,
    mayBeReload: hasFramework && (mode === 'development' || (mode !== 'production' && file?.includes('?') === true)),
    file: file && withoutQuery(file),
    callers,
    gracePeriodMs: platformGracePeriodMs(),
    absolutePath,
    reserveTemporaryDirectory,
    runningBuild,
    checkPlace,
    placeOf,
    openSharedDirectory,
    handleStopSignals,
    ignoreEndsOfStreams,
    bind: (body) => bindContext(asyncContext, body),
    callContext: callContext(),
    ...(sandbox && IN_SANDBOX),
  }
  const holder = (sandbox?.world ?? globalThis) as { [DIRECTORIES]?: Map<string, OpenedDirectory> }
  return openSkein(host, (holder[DIRECTORIES] ??= new Map()), sandbox?.adapt(given) ?? given, onEvent)
}
