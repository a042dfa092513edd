/** Runs small applications of `Skein.open` as processes on one data directory. */
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import type { TestContext } from 'node:test'
import { freePortRange } from '../../../src/cli/cli.testkit.ts'
import { Skein, type OpenedSkein, type OpenOptions, type ServerEvent } from '../../../src/index.ts'
import { Application } from '../../docs/recipes.testkit.ts'

/** The bundles load five times as fast as the modules, and a script's first call waits for the server's thread to load. */
const LIBRARY = import.meta.resolve('skein')

type RunOptions = { options?: Partial<OpenOptions>; env?: Record<string, string>; launcher?: readonly string[] }

export type Site = {
  readonly root: string
  readonly options: { readonly dataDirectory: string; readonly listen: string }
  /** Three free ports start here. */
  readonly port: number
  /** Writes a module that has `skein`, `skeinOptions`, `client`, `sleep` and `signalled`, and returns its path. */
  write(code: string, options?: Partial<OpenOptions>): string
  run(code: string, how?: RunOptions): Application
  /** Opens the directory in the test's process. */
  open(options?: Partial<OpenOptions>, onEvent?: (event: ServerEvent) => void): OpenedSkein
}

export async function createSite(t: TestContext): Promise<Site> {
  const root = mkdtempSync(join(tmpdir(), 'skein-open-'))
  const port = await freePortRange(4)
  const options = { dataDirectory: join(root, 'data'), listen: `127.0.0.1:${port + 3}` }
  const stops: (() => Promise<unknown>)[] = []
  let modules = 0
  t.after(async () => {
    await Promise.all(stops.map(async (stop) => stop()))
    rmSync(root, { recursive: true, force: true })
  })
  const write: Site['write'] = (code, more) => {
    const path = join(root, `app-${modules++}.mjs`)
    const head = `import { eventStream, Skein } from '${LIBRARY}'
      import { once } from 'node:events'
      import { setTimeout as sleep } from 'node:timers/promises'
      const skeinOptions = ${JSON.stringify({ ...options, gracePeriodMs: 60_000, ...more })}
      export const skein = Skein.open(skeinOptions)
      const { client } = skein
      const signalled = (name = 'SIGUSR2') => once(process, name)`
    writeFileSync(path, `${head}\n${code}`)
    return path
  }
  return {
    root,
    options,
    port,
    write,
    run(code, { options: more, env, launcher } = {}) {
      const app = new Application(root, [write(code, more)], env, launcher)
      stops.push(async () => app.kill())
      return app
    },
    open(more, onEvent) {
      const skein = Skein.open({ ...options, handleSignals: false, thread: false, ...more }, onEvent)
      stops.push(async () => skein.stop())
      return skein
    },
  }
}

export const linesOf = ({ output }: Application): string[] => output.split('\n').slice(0, -1)
