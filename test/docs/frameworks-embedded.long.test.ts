/** Tests the embedded recipes of docs/guides/frameworks.md. `real-frameworks.ts` runs those of Next.js, Nuxt and SvelteKit. */
import { mkdtempSync, rmSync } from 'node:fs'
import { join } from 'node:path'
import { after, test } from 'node:test'
import { build } from 'esbuild'
import { freePortRange, temporaryDirectory } from '../../src/cli/cli.testkit.ts'
import { repository } from '../architecture/sources.ts'
import { Application, assertDrains, assertTypes, embeddedRecipeOf, recipeOf, writeFiles } from './recipes.testkit.ts'

// Only inside the package are its name and its dependencies known.
const directory = mkdtempSync(join(repository(), 'dist', 'recipes-'))
after(() => rmSync(directory, { recursive: true, force: true }))

test('the embedded recipes pass the type checker', async () => {
  const paths = ['SvelteKit and Vite', 'Next.js', 'NestJS', 'Express'].flatMap((heading) => {
    const files = recipeOf(heading)
    writeFiles(join(directory, 'types', heading), files)
    return Object.keys(files).map((name) => join(directory, 'types', heading, name))
  })
  await assertTypes(paths.filter((path) => path.endsWith('.ts')))
})

// The test's job listens for the signal, so the process runs out instead of dying of it.
for (const heading of ['NestJS', 'Express'])
  test(`${heading} runs jobs, and stops after its requests and jobs`, async (t) => {
    const port = await freePortRange(2)
    const cwd = join(directory, heading)
    writeFiles(cwd, embeddedRecipeOf(heading, port + 1))
    await build({
      entryPoints: [join(cwd, 'main.ts')],
      outdir: cwd,
      bundle: true,
      packages: 'external',
      format: 'esm',
      target: 'es2022',
      tsconfigRaw: { compilerOptions: { experimentalDecorators: true } },
    })
    const data = temporaryDirectory()
    const app = new Application(cwd, ['main.js'], { PORT: String(port), DATA_DIRECTORY: data.path })
    t.after(async () => app.kill().then(async () => data.remove()))
    await assertDrains(app, port)
  })
