/**
 * Tests the package as applications install it: from the file that `npm pack` makes in a fresh clone, and from a Git
 * repository.
 */
import assert from 'node:assert/strict'
import { execFileSync, spawnSync } from 'node:child_process'
import { cpSync, mkdirSync, mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { after, before, describe, test } from 'node:test'
import { pathToFileURL } from 'node:url'
import { freePorts } from '../../src/platform/world/node/index.ts'
import { repository } from '../architecture/sources.ts'
import { EXTENDED_ONLY } from '../support/extended-checks.testkit.ts'

/**
 * This application saves a value in a server of its own and reads it back. Its engine has a native part, which is
 * another package.
 */
const APPLICATION = `
import { Skein, codecs } from 'skein'
import 'skein/lab'

const address = '127.0.0.1:' + process.env.PORT
const server = await Skein.start({
  name: 'S1', dataDirectory: 'data', listen: address, cluster: [{ name: 'S1', address }],
  clusterKey: new Uint8Array(32).fill(1),
})
try {
  const texts = server.client.with({ codec: codecs.text })
  await texts.put('installed', 'yes')
  console.log((await texts.get('installed')).value)
} finally {
  await server.stop()
}
`

const TEST_FOR_JEST = `
const { Skein, SkeinError } = require('skein')
const { lab } = require('skein/lab')

jest.setTimeout(120_000)

test('a client calls, also while timers are faked', async () => {
  jest.useFakeTimers()
  const client = Skein.connect({ endpoints: ['127.0.0.1:1'] })
  await expect(client.put(Buffer.from('key'), 'value')).rejects.toThrow(SkeinError)
  client.close()
  jest.useRealTimers()
})

test('simulations run', () => lab.simulate(() => new Promise((resolve) => setTimeout(resolve, 3_000_000))))
`

/** The npm that runs the tests sets variables that would change what these installations do, so they are left out. */
const environment = Object.fromEntries(
  Object.entries(process.env).filter(([name]) => !/^npm_|^INIT_CWD$|^NODE_ENV$/i.test(name)),
)

function npm(directory: string, ...words: readonly string[]): string {
  const options = ['--prefer-offline', '--no-audit', '--no-fund', '--no-update-notifier']
  return execFileSync('npm', [...words, ...options], {
    cwd: directory,
    env: environment,
    encoding: 'utf8',
    stdio: ['ignore', 'pipe', 'pipe'],
  })
}

/**
 * Returns false if packages can be installed, and else the reason why not. Throws in CI, where the registry must be
 * reachable.
 */
function cannotInstall(): string | false {
  // Retry only in CI, where the registry must be reachable.
  const retries = process.env['CI'] === 'true' ? 5 : 0
  const words = ['ping', `--fetch-retries=${retries}`, '--fetch-retry-mintimeout=1000', '--fetch-timeout=10000']
  const reached = spawnSync('npm', words, { env: environment })
  if (reached.status === 0) return false
  if (process.env['CI'] === 'true') throw new Error('npm does not reach its registry, and CI=true')
  return 'npm does not reach its registry'
}

/**
 * Copies the files as they are now, and not as they were last committed. Tests and what only they need are left out,
 * because npm installs all development packages of a Git dependency, which would take minutes.
 */
function copySources(from: string, to: string): void {
  const files = ['LICENSE', 'README.md', 'SECURITY.md', 'package-lock.json', 'tsconfig.json']
  for (const name of [...files, 'deploy', 'examples', 'scripts', 'src', 'web'])
    cpSync(join(from, name), join(to, name), {
      recursive: true,
      filter: (path: string) => !/\.(?:test|testkit)\.ts$|helpdesk\/(?:node_modules|data|\.next)/.test(path),
    })
  const about = JSON.parse(readFileSync(join(from, 'package.json'), 'utf8')) as Manifest
  const devDependencies = Object.fromEntries(
    Object.entries(about.devDependencies).filter(([name]) =>
      ['@types/node', 'esbuild', 'preact', 'typescript'].includes(name),
    ),
  )
  writeFileSync(join(to, 'package.json'), JSON.stringify({ ...about, devDependencies }))
}

/** Lists a folder of the repository recursively, with paths from the repository's root. */
const filesIn = (folder: string): readonly string[] =>
  readdirSync(join(repository(), folder), { recursive: true, encoding: 'utf8' }).map((file) => join(folder, file))

type Manifest = { readonly devDependencies: Readonly<Record<string, string>> }

describe('the package installs and works', { skip: cannotInstall() }, () => {
  let directory: string
  let origin: string
  let port: number | undefined

  const git = (where: string, ...words: readonly string[]): string =>
    execFileSync('git', ['-c', 'user.name=test', '-c', 'user.email=test@localhost', ...words], {
      cwd: where,
      encoding: 'utf8',
    })

  /** Installs the package without development packages, as on a machine in production. */
  const installAndRun = (name: string, what: string): string => {
    const application = join(directory, name)
    mkdirSync(application)
    writeFileSync(join(application, 'package.json'), '{ "private": true, "type": "module" }')
    writeFileSync(join(application, 'main.js'), APPLICATION)
    npm(application, 'install', '--omit=dev', what)
    const run = (program: string, ...words: readonly string[]): string =>
      execFileSync(program, words, { cwd: application, env: { ...environment, PORT: String(port) }, encoding: 'utf8' })
    assert.match(run(join(application, 'node_modules', '.bin', 'skein'), '--version'), /^skein \d/)
    assert.equal(run(process.execPath, 'main.js'), 'yes\n')
    return application
  }

  before(async () => {
    ;[port] = await freePorts(1)
    directory = mkdtempSync(join(tmpdir(), 'skein-package-'))
    origin = join(directory, 'origin')
    copySources(repository(), origin)
    git(origin, 'init', '--quiet')
    git(origin, 'add', '--all')
    git(origin, 'commit', '--quiet', '--no-gpg-sign', '--message', 'Everything')
  })
  after(() => rmSync(directory, { recursive: true, force: true }))

  test('from the file that npm pack makes in a fresh clone', () => {
    const clone = join(directory, 'clone')
    git(directory, 'clone', '--quiet', origin, clone)
    npm(clone, 'pack')
    const packed = readdirSync(clone).find((file) => file.endsWith('.tgz'))
    assert.ok(packed !== undefined)
    const application = installAndRun('from-file', join(clone, packed))

    // Functions keep their names, and chunks have those of their layers, so a stack can be read without source maps.
    const own = readdirSync(join(application, 'node_modules', 'skein'), { recursive: true, encoding: 'utf8' })
    assert.deepEqual(
      own.filter((file) => file.endsWith('.map')),
      [],
    )
    writeFileSync(join(application, 'wrong.js'), "import { Skein } from 'skein'\nSkein.connect({ endpoints: 7 })\n")
    const wrong = spawnSync(process.execPath, ['wrong.js'], { cwd: application, env: environment, encoding: 'utf8' })
    assert.match(wrong.stderr, /at connectClient .*dist\/lib\/client-[\w-]+\.js:\d+/)

    // The manual refers to these files, and runs the examples from the installed package.
    assert.ok(!own.includes('examples/helpdesk'))
    const examples = filesIn('examples').flatMap((file) =>
      file.includes('helpdesk') ? [] : [file, join('dist', file.replace(/\.ts$/, '.js'))],
    )
    assert.deepEqual(
      ['SECURITY.md', ...filesIn('deploy'), ...examples].filter((file) => !own.includes(file)),
      [],
    )
    const shipped = join(application, 'node_modules', 'skein')
    const runExample = (name: string, ...args: string[]): string =>
      execFileSync(process.execPath, [join(shipped, 'dist', 'examples', name), ...args], {
        env: environment,
        encoding: 'utf8',
      })
    assert.notEqual(runExample('generals.js'), '')
    assert.match(runExample('from-redis.js', '--help'), /^skein import redis/)
    for (const file of examples.filter((one) => one.endsWith('.js')))
      for (const [, imported = ''] of readFileSync(join(shipped, file), 'utf8').matchAll(/from '(\.[^']+)'/g))
        assert.ok(own.includes(join(file, '..', imported)), `${file} imports ${imported}, which the package lacks`)

    // jest loads modules in its own way, and on most versions of Node.js it cannot load ES modules.
    npm(application, 'install', 'jest@30')
    writeFileSync(join(application, 'skein.test.cjs'), TEST_FOR_JEST)
    const jest = join(application, 'node_modules', 'jest', 'bin', 'jest.js')
    const tested = spawnSync(process.execPath, [jest], { cwd: application, env: environment, encoding: 'utf8' })
    assert.match(tested.stderr, /Tests: +2 passed, 2 total/)
  })

  test('from a Git repository', { skip: EXTENDED_ONLY }, () => {
    installAndRun('from-git', `git+${pathToFileURL(origin).href}`)
  })
})
