/** The Markdown pages of the manual and of the project. */
import { readdirSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { repository } from '../architecture/sources.ts'

const PROJECT_PAGES = ['README.md', 'ARCHITECTURE.md', 'CHANGELOG.md', 'CONTRIBUTING.md', 'SECURITY.md']

/** The directory whose README, guides and help desk the tests run. `previous-manual.ts` substitutes a release's. */
export const manual = (): string => process.env['SKEIN_MANUAL'] ?? repository()

/** Returns every page, with its path relative to the repository. */
export function readPages(): readonly { readonly path: string; readonly text: string }[] {
  const root = repository()
  const manual = readdirSync(join(root, 'docs'), { recursive: true, encoding: 'utf8' })
    .filter((name) => name.endsWith('.md'))
    .map((name) => `docs/${name}`)
  return [...PROJECT_PAGES, ...manual].map((path) => ({ path, text: readFileSync(join(root, path), 'utf8') }))
}
