/** Counts calls by V8's precise coverage. Only Skein's own functions count, so that Node.js versions agree. */
import { Session } from 'node:inspector/promises'

/** By `FILE FUNCTION`. */
export type Calls = Readonly<Record<string, number>>

/** The result gives the calls since it was last asked. */
export async function startCounting(): Promise<() => Promise<Calls>> {
  const inspector = new Session()
  inspector.connect()
  await inspector.post('Profiler.enable')
  await inspector.post('Profiler.startPreciseCoverage', { callCount: true })
  return async () => {
    const calls: Record<string, number> = {}
    for (const { url, functions } of (await inspector.post('Profiler.takePreciseCoverage')).result) {
      const [, file] = url.split('/dist/src/')
      if (file === undefined) continue
      for (const { functionName, ranges } of functions) {
        const name = `${file} ${functionName || '=>'}`
        calls[name] = (calls[name] ?? 0) + (ranges[0]?.count ?? 0)
      }
    }
    return calls
  }
}
