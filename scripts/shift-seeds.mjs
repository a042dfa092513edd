// Reseeds every simulation in a test run, including those with hard-coded seeds: `SKEIN_SHIFT=7 npm test -- server/`. A
// test that then fails passed by luck, or has found a rare bug. The simulator must not read the environment, so this
// loader hook wraps its random source.
import { register } from 'node:module'

const shift = process.env.SKEIN_SHIFT ?? ''

const hooks = `
export async function resolve(specifier, context, next) {
  const found = await next(specifier, context)
  const isSimulator = /\\/src\\/lab\\/sim\\/[^/]+\\.js$/.test(context.parentURL ?? '')
  if (!isSimulator || !found.url.endsWith('/lab/sim/draws.js')) return found
  return { ...found, url: found.url + '?shifted' }
}
export async function load(url, context, next) {
  if (!url.endsWith('/draws.js?shifted')) return next(url, context)
  const source = \`
    import { drawsOf as draws } from '\${url.replace('?shifted', '')}'
    export const drawsOf = (seed, purpose, subject) => draws(seed + ' ' + ${JSON.stringify(JSON.stringify(shift)).slice(1, -1)}, purpose, subject)
  \`
  return { format: 'module', source, shortCircuit: true }
}`
if (shift !== '') register(`data:text/javascript,${encodeURIComponent(hooks)}`)
