/** The `OpenHost` of `Skein.open`. */
import { bindContext } from '../../../platform/world/index.ts'
import {
  absolutePath,
  asyncContext,
  buildOutputOf,
  callingFiles,
  currentSandbox,
  handleStopSignals,
  callContext,
  openSharedDirectory,
  platformGracePeriodMs,
  runningBuild,
  variable,
} from '../../../platform/world/node/index.ts'
import { openSkein } from '../index.ts'
import type { OnEvent, OpenedDirectory, OpenedSkein, OpenHost, OpenOptions, Runtime } from '../index.ts'
import { nodeRuntime } from './start.ts'

/** Global, because each of an application's bundles may have a copy of this file. */
const DIRECTORIES: unique symbol = Symbol.for('skein.directories')

/** A sandboxed process has a disk of its own, and no signals. */
const IN_SANDBOX = {
  gracePeriodMs: platformGracePeriodMs({}),
  absolutePath: (path) => path,
  buildOutputOf: () => undefined,
  openSharedDirectory: undefined,
  handleStopSignals: undefined,
} satisfies Partial<OpenHost>

/** Development servers add a query to import a module again. */
const withoutQuery = (file: string): string => file.replace(/\?.*/, '')

export function openOnNode(
  given: OpenOptions,
  onEvent: OnEvent | undefined,
  { connect, connectThrough }: Pick<Runtime, 'connect'> & Pick<OpenHost, 'connectThrough'>,
): OpenedSkein {
  const sandbox = currentSandbox()
  const callers = (): readonly string[] => callingFiles(callers).map(withoutQuery)
  // The first caller is `Skein.open`.
  const [file] = callingFiles(openOnNode, 1)
  const mode = variable('NODE_ENV')
  const host: OpenHost = {
    runtime: nodeRuntime(connect),
    connectThrough,
    mode,
    mayBeReload: mode === 'development' || (mode !== 'production' && file?.includes('?') === true),
    file: file && withoutQuery(file),
    callers,
    gracePeriodMs: platformGracePeriodMs(),
    absolutePath,
    runningBuild,
    buildOutputOf,
    openSharedDirectory,
    handleStopSignals,
    bind: (body) => bindContext(asyncContext, body),
    callContext,
    ...(sandbox && IN_SANDBOX),
  }
  const holder = (sandbox?.world ?? globalThis) as { [DIRECTORIES]?: Map<string, OpenedDirectory> }
  return openSkein(host, (holder[DIRECTORIES] ??= new Map()), sandbox?.adapt(given) ?? given, onEvent)
}
