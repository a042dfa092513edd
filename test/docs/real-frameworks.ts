/**
 * `npm run test:frameworks`: runs the guide's recipes in SvelteKit and Next.js. They are too large for the checkout, so
 * this installs them into `SKEIN_FRAMEWORKS`, which is kept for the next run, or else a new temporary directory.
 */
import assert from 'node:assert/strict'
import { execFileSync } from 'node:child_process'
import { cpSync, existsSync, mkdtempSync, readFileSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join, resolve } from 'node:path'
import { after, before, test, type TestContext } from 'node:test'
import { transformSync } from 'esbuild'
import { freePortRange } from '../../src/cli/cli.testkit.ts'
import { Skein } from '../../src/index.ts'
import { repository } from '../architecture/sources.ts'
import {
  Application,
  assertDrains,
  embeddedRecipeOf,
  isListening,
  postMail,
  writeFiles,
  type Files,
} from './recipes.testkit.ts'

const PACKAGES = {
  '@sveltejs/adapter-node': '6.0.6',
  '@sveltejs/kit': '3.7.0',
  '@sveltejs/vite-plugin-svelte': '7.4.0',
  next: '16.5.3',
  react: '19.3.1',
  'react-dom': '19.3.1',
  svelte: '5.64.0',
  vite: '8.4.6',
}

type Framework = {
  readonly heading: string
  /** What a new project has beside the recipe. */
  readonly scaffold: Files
  /** The module that starts the server. */
  readonly module: string
  readonly cli: string
  readonly hostFlag: string
  readonly productionServer: string
}

const FRAMEWORKS: readonly Framework[] = [
  {
    heading: 'SvelteKit and Vite',
    scaffold: {
      'vite.config.js': `import adapter from '@sveltejs/adapter-node'
        import { sveltekit } from '@sveltejs/kit/vite'
        export default { plugins: [sveltekit({ adapter: adapter() })] }`,
      'src/app.html': '<html><head>%sveltekit.head%</head><body><div>%sveltekit.body%</div></body></html>',
    },
    module: 'src/lib/server/skein.js',
    cli: '../node_modules/vite/bin/vite.js',
    hostFlag: '--host',
    productionServer: 'build/index.js',
  },
  {
    heading: 'Next.js',
    scaffold: {},
    module: 'lib/skein.js',
    cli: '../node_modules/next/dist/bin/next',
    hostFlag: '--hostname',
    productionServer: 'server.mjs',
  },
]

/** Keeps the frameworks from looking for updates. */
const OFFLINE = `const { fetch } = globalThis
globalThis.fetch = async (to, init) => {
  if (!['', '127.0.0.1', 'localhost'].includes(new URL(to.url ?? to).hostname)) throw new TypeError('fetch failed')
  return fetch(to, init)
}`

const kept = process.env['SKEIN_FRAMEWORKS']
const root = kept ? resolve(kept, 'skein-frameworks') : mkdtempSync(join(tmpdir(), 'skein-frameworks-'))
const remove = (path: string): void => rmSync(path, { recursive: true, force: true })

before(() => {
  const { dependencies } = JSON.parse(readFileSync(join(repository(), 'package.json'), 'utf8'))
  const manifest = { private: true, dependencies: { ...PACKAGES, ...dependencies } }
  writeFiles(root, { 'package.json': JSON.stringify(manifest), 'offline.cjs': OFFLINE })
  execFileSync('npm', ['install', '--ignore-scripts', '--no-audit', '--no-fund'], { cwd: root, stdio: 'inherit' })
  // Both frameworks would bundle a linked package.
  for (const path of ['package.json', 'dist/console', 'dist/lib', 'dist/src'])
    cpSync(join(repository(), path), join(root, 'node_modules/skein', path), {
      recursive: true,
      filter: (file) => !/\.(test\.js|map|ts)$/.test(file),
    })
})
after(() => kept || remove(root))

async function createProject(t: TestContext, { heading, scaffold }: Framework) {
  const directory = mkdtempSync(join(root, 'app-'))
  const port = await freePortRange(2)
  writeFiles(directory, {
    ...scaffold,
    'package.json': JSON.stringify({ type: 'module', dependencies: { skein: '*' } }),
  })
  // Next.js would install TypeScript. `frameworks-embedded.long.test.ts` checks the types.
  for (const [name, code] of Object.entries(embeddedRecipeOf(heading, port + 1)))
    writeFiles(directory, { [name.replace(/\.ts$/, '.js')]: transformSync(code, { loader: 'ts' }).code })
  const started: Application[] = []
  t.after(async () => {
    await Promise.all(started.map(async (app) => app.kill()))
    remove(directory)
  })
  const run = (NODE_ENV: string, ...args: string[]): Application => {
    const offline = { NEXT_TELEMETRY_DISABLED: '1', NODE_OPTIONS: `--require "${join(root, 'offline.cjs')}"` }
    const app = new Application(directory, args, { ...offline, NODE_ENV, PORT: String(port) })
    started.push(app)
    return app
  }
  return { directory, port, run }
}

/** Waits until the framework has noticed an edit. From then on, only the new handler may run. */
async function assertHandledBy(app: Application, port: number, version: string): Promise<void> {
  await app.until(`the handler is ${version}`, async () => {
    await postMail(app, port, 'probe')
    return app.output.includes(`${version} to probe`)
  })
  const mails = Array.from({ length: 12 }, (_, i) => `<${version} ${i}>`)
  await Promise.all(mails.map(async (to) => postMail(app, port, to)))
  for (const to of mails) {
    await app.prints(to)
    assert.ok(app.output.includes(`${version} to ${to}`), app.output)
  }
}

for (const framework of FRAMEWORKS) {
  const { heading, module, cli, hostFlag, productionServer } = framework

  test(`${heading}: after an edit, only the new handler runs`, async (t) => {
    const { directory, port, run } = await createProject(t, framework)
    const app = run('development', cli, 'dev', hostFlag, '127.0.0.1', '--port', String(port))
    await app.until('it listens', async () => isListening(port))
    await assertHandledBy(app, port, 'sent')
    const code = readFileSync(join(directory, module), 'utf8')
    for (const version of ['mailed', 'posted']) {
      writeFiles(directory, { [module]: code.replace('sent to', `${version} to`) })
      await assertHandledBy(app, port, version)
    }
    // A route that has its own worker is reloaded without the module that starts the server.
    const route =
      Object.keys(embeddedRecipeOf(heading, 0))
        .find((name) => name.includes('/mails/'))
        ?.replace(/ts$/, 'js') ?? ''
    const routeCode = readFileSync(join(directory, route), 'utf8')
    for (const version of ['routed', 'forwarded']) {
      writeFiles(directory, {
        [route]: `${routeCode}\nmails.work(async (job) => console.log('${version} to', job.value))`,
      })
      await assertHandledBy(app, port, version)
    }
    assert.doesNotMatch(app.output, /SkeinWarning|SkeinError/)
    app.child.kill('SIGTERM')
    await app.exits()
  })

  test(`${heading}: a build starts nothing, and production stops after its requests and jobs`, async (t) => {
    const { directory, port, run } = await createProject(t, framework)
    // The directory of a development server, with its lock's socket, must not disturb the bundler.
    const dataDirectory = join(directory, 'data')
    await (await Skein.start({ dataDirectory, listen: `127.0.0.1:${port + 1}`, thread: false })).stop()
    remove(join(dataDirectory, 'LOCK'))
    const build = run('production', cli, 'build')
    assert.equal(await build.exited, 0, build.output)
    assert.ok(!existsSync(join(dataDirectory, 'LOCK')), 'the build has started a server')
    const app = run('production', productionServer)
    await app.until('Skein starts without a request', async () => isListening(port + 1))
    await assertDrains(app, port)
  })
}
