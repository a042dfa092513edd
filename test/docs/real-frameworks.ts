/** `npm run test:frameworks`: runs the help desk, and the guide's recipes in Next.js, Nuxt and SvelteKit. */
import assert from 'node:assert/strict'
import { existsSync, mkdtempSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { after, test, type TestContext } from 'node:test'
import { transformSync } from 'esbuild'
import { freePortRange } from '../../src/cli/cli.testkit.ts'
import { Skein } from '../../src/index.ts'
import { assertConsole, copyAway, install, remove, runNode } from './frameworks-stage.testkit.ts'
import './helpdesk.ts'
import {
  type Application,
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
  nuxt: '4.7.1',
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
  readonly productionServer: (directory: string) => readonly string[]
  readonly exitCode: number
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
    productionServer: () => ['build/index.js'],
    exitCode: 0,
  },
  {
    heading: 'Next.js',
    scaffold: {},
    module: 'lib/skein.js',
    cli: '../node_modules/next/dist/bin/next',
    hostFlag: '--hostname',
    productionServer: () => ['../node_modules/next/dist/bin/next', 'start', '--hostname', '127.0.0.1'],
    exitCode: 143,
  },
  {
    heading: 'Nuxt',
    scaffold: {
      'nuxt.config.js': `export default { compatibilityDate: '2026-01-01', devtools: { enabled: false }, nitro: { prerender: { routes: ['/'] } } }`,
      'app/app.vue': '<template>Mails</template>',
    },
    module: 'server/utils/skein.js',
    cli: '../node_modules/nuxt/bin/nuxt.mjs',
    hostFlag: '--host',
    productionServer: (directory) => [join(copyAway(join(directory, '.output')), 'server/index.mjs')],
    exitCode: 0,
  },
]

let root: string | undefined
const projects: string[] = []
after(() => projects.forEach(remove))

async function createProject(t: TestContext, { heading, scaffold }: Framework) {
  root ??= install('skein-frameworks', { dependencies: PACKAGES })
  const directory = mkdtempSync(join(root, 'app-'))
  projects.push(directory)
  const port = await freePortRange(2)
  writeFiles(directory, {
    ...scaffold,
    'package.json': JSON.stringify({ type: 'module', dependencies: { skein: '*' } }),
  })
  // Next.js would install TypeScript. `frameworks-embedded.long.test.ts` checks the types.
  for (const [name, code] of Object.entries(embeddedRecipeOf(heading, port + 1)))
    writeFiles(directory, { [name.replace(/\.ts$/, '.js')]: transformSync(code, { loader: 'ts' }).code })
  const run = (NODE_ENV: string, ...args: string[]): Application =>
    runNode(t, directory, args, { NODE_ENV, PORT: String(port) })
  return { directory, port, run }
}

/** Waits until the framework has noticed an edit. From then on, only the new handler may run, and the one `beside` it. */
async function assertHandledBy(app: Application, port: number, version: string, beside = version): Promise<void> {
  await app.until(`the handler is ${version}`, async () => {
    // Nuxt answers with an error page while it builds.
    await postMail(app, port, 'probe').catch(() => undefined)
    return app.output.includes(`${version} to probe`)
  })
  const mails = Array.from({ length: 12 }, (_, i) => `<${version} ${i}>`)
  await Promise.all(mails.map(async (to) => postMail(app, port, to)))
  for (const to of mails) {
    await app.prints(to)
    assert.ok(app.output.includes(`${version} to ${to}`) || app.output.includes(`${beside} to ${to}`), app.output)
  }
}

for (const framework of FRAMEWORKS) {
  const { heading, module, cli, hostFlag, productionServer, exitCode } = framework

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
    // A route that has its own worker is reloaded without the module that opens the store. Nuxt reloads everything.
    const route =
      Object.keys(embeddedRecipeOf(heading, 0))
        .find((name) => name.includes('/mails'))
        ?.replace(/ts$/, 'js') ?? ''
    const routeCode = readFileSync(join(directory, route), 'utf8')
    for (const version of heading === 'Nuxt' ? [] : ['routed', 'forwarded']) {
      writeFiles(directory, {
        [route]: `${routeCode}\nmails.work(async (job) => console.log('${version} to', job.value))`,
      })
      // A route's worker replaces its predecessor, but not the worker of a named hook (EMBED-9).
      await assertHandledBy(app, port, version, 'posted')
    }
    assert.doesNotMatch(app.output, /SkeinWarning|SkeinError/)
    app.child.kill('SIGTERM')
    await app.exits()
  })

  test(`${heading}: a build starts nothing, and production stops after its requests and jobs`, async (t) => {
    const { directory, port, run } = await createProject(t, framework)
    // The directory of a development server, with its lock's socket, must not disturb the bundler.
    const dataDirectory = join(directory, 'data')
    const skein = Skein.open({ dataDirectory, listen: `127.0.0.1:${port + 1}`, thread: false })
    await skein.server()
    await skein.stop()
    remove(join(dataDirectory, 'LOCK'))
    const build = run('production', cli, 'build')
    assert.equal(await build.exited, 0, build.output)
    assert.ok(!existsSync(join(dataDirectory, 'LOCK')), 'the build has started a server')
    const app = run('production', ...productionServer(directory))
    await app.until('Skein starts without a request', async () => isListening(port + 1))
    await assertConsole(port + 1)
    await assertDrains(app, port, exitCode)
  })
}
