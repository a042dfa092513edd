// `npm run site [-- --port N]`: builds the manual, and serves it on loopback. With `--build`, it only builds it, into
// site/.vitepress/dist.
import { spawnSync } from 'node:child_process'
import { existsSync, readFileSync, statSync } from 'node:fs'
import { join } from 'node:path'
import { parseArgs } from 'node:util'
import { ROOT } from './pages.mjs'
import { stage } from './stage.mjs'

const SITE = join(ROOT, 'site')
const { values } = parseArgs({ options: { build: { type: 'boolean' }, port: { type: 'string', default: '7780' } } })

const installed = join(SITE, 'node_modules', '.package-lock.json')
if (!existsSync(installed) || statSync(installed).mtimeMs < statSync(join(SITE, 'package-lock.json')).mtimeMs) {
  const { status } = spawnSync('npm', ['ci', '--include=dev', '--no-audit'], { cwd: SITE, stdio: 'inherit' })
  if (status !== 0) process.exit(status ?? 1)
}
stage()
const { build } = await import('vitepress')
await build(SITE)
if (values.build !== true) {
  // VitePress's own preview listens on every interface.
  const { preview } = await import('vite')
  const outDir = join(SITE, '.vitepress', 'dist')
  const notFound = (request, response, next) => {
    const [path] = request.url.split('?')
    if (path.endsWith('.html') && existsSync(join(outDir, path))) next()
    else response.writeHead(404, { 'content-type': 'text/html' }).end(readFileSync(join(outDir, '404.html')))
  }
  const { resolvedUrls } = await preview({
    configFile: false,
    appType: 'mpa',
    build: { outDir },
    // It runs after the static files, and before Vite serves the page that an address without .html stands for.
    plugins: [
      {
        name: 'not-found',
        configurePreviewServer:
          ({ middlewares }) =>
          () =>
            void middlewares.use(notFound),
      },
    ],
    preview: { host: '127.0.0.1', port: Number(values.port), strictPort: true },
  })
  console.log(`The manual is at ${resolvedUrls.local[0]}`)
}
