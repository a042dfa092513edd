/** Tests the bundles that applications load. Other tests use the modules in `dist/src`. */
import assert from 'node:assert/strict'
import { execFileSync } from 'node:child_process'
import { mkdtempSync, readFileSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { test } from 'node:test'
import { setTimeout as pause } from 'node:timers/promises'
import { fileURLToPath } from 'node:url'
import { inspect } from 'node:util'
import { Skein, SkeinError } from 'skein'
import * as client from 'skein/client'
import * as edge from 'skein/edge'
import { lab, type Scene } from 'skein/lab'
import { repository } from '../architecture/sources.ts'

// The package has no source maps.
process.setSourceMapsEnabled(false)

const PROGRAM = fileURLToPath(new URL('loaded-files-program.js', import.meta.url))
const SERVER_CODE =
  /^src\/(?:storage\/|api\/|objects\/|cluster\/spaces\/|raft\/raft\.ts|server\/start-server\.ts|lab\/|cli\/)/
/** Each file costs a millisecond or two of the application's start. */
const MAX_FILES = { client: 20, withServer: 36 }
/** The application's thread ends the sharing of memory for local reads. */
const SHARED_MEMORY = /^src\/storage\/engine\/shared-(?:header|memtable)\.ts$/

/** Runs a server, and returns the source files of what the application's thread has loaded. */
function modulesLoadedWith(options: { readonly thread?: boolean }): readonly string[] {
  const dataDirectory = mkdtempSync(join(tmpdir(), 'skein-library-'))
  try {
    const words = [PROGRAM, JSON.stringify({ ...options, dataDirectory })]
    const loaded = JSON.parse(execFileSync(process.execPath, words, { encoding: 'utf8' })) as readonly string[]
    const loadedFrom = (folder: string): readonly string[] =>
      loaded.filter((file) => file.startsWith(join(repository(), 'dist', folder)))
    assert.deepEqual(loadedFrom('src'), [])
    const maxFiles = options.thread === false ? MAX_FILES.withServer : MAX_FILES.client
    assert.ok(loadedFrom('lib').length <= maxFiles, loadedFrom('lib').join('\n'))
    return loadedFrom('lib').flatMap((file) => readFileSync(file, 'utf8').match(/(?<=\/\* {2})src\/\S+/g) ?? [])
  } finally {
    rmSync(dataDirectory, { recursive: true, force: true })
  }
}

test('the application’s thread loads no server', () => {
  const modules = modulesLoadedWith({})
  assert.ok(modules.includes('src/client/client.ts'))
  assert.deepEqual(
    modules.filter((path) => SERVER_CODE.test(path) && !SHARED_MEMORY.test(path)),
    [],
  )
})

test('with thread: false it does', () => {
  assert.ok(modulesLoadedWith({ thread: false }).includes('src/server/start-server.ts'))
})

test('each bundle exports what its module does', async () => {
  const exportsOf = async (specifier: string): Promise<string[]> => Object.keys((await import(specifier)) as object)
  assert.deepEqual(await exportsOf('skein'), await exportsOf('../../src/index.js'))
  for (const name of ['bullmq', 'client', 'edge', 'lab', 'proof'])
    assert.deepEqual(await exportsOf(`skein/${name}`), await exportsOf(`../../src/${name}.js`))
})

test('entry points share their modules', () => {
  assert.equal(client.SkeinError, SkeinError)
  assert.equal(edge.SkeinError, SkeinError)
  assert.equal(client.Skein.connect, Skein.connect)
})

test('a stack trace names the class, the functions and their layer', () => {
  assert.throws(
    () => Skein.connect({ endpoints: 7 as never }),
    (error) => /^SkeinError: .*at connectClient \S+\/client-/s.test(inspect(error)),
  )
})

test('Skein.start runs in a simulation, which cannot wait for an import', () =>
  lab.simulate(
    async (world) => {
      const revision = await new Promise((resolve) => {
        world.process('app', async () => {
          const server = await Skein.start({ dataDirectory: 'data' })
          resolve((await server.client.put('key', 'value')).revision)
        })
      })
      assert.equal(revision, 2)
    },
    { seeds: 1 },
  ))

test('a hung simulation says what the application waits for, and where', async () => {
  const scenario = async (world: Scene): Promise<void> => {
    const { endpoints } = await world.cluster(1)
    world.process('sleeper', async () => {
      await pause(3_600_000)
    })
    for await (const batch of Skein.connect({ endpoints }).watch({ prefix: 'never' })) assert.fail(inspect(batch))
  }
  await assert.rejects(lab.simulate(scenario, { seeds: 1, limitMs: 10_000 }), (error: Error) => {
    assert.match(error.message, /scenario waits for an answer of the cluster at \S+library\.long\.test/)
    assert.match(error.message, /sleeper waits for a timer at \S+library\.long\.test/)
    return true
  })
})
