/** What `Skein.open` and hot reloads need from the application's process. `../process-host.ts` has the types. */
export { buildOutputOf, isUnderFramework, runningBuild } from './builds.ts'
export { callContext } from './call-context.ts'
export { holdEventLoop } from './event-loop.ts'
export { absolutePath, callingFiles, isProduction, stackAbove } from './reload-host.ts'
export { openSharedDirectory, servedAddressOf } from './shared-directory.ts'
export { handleStopSignals, platformGracePeriodMs } from './stop-signals.ts'
export { abandonThreads } from './threads.ts'
export { placeOf } from './file-systems.ts'
