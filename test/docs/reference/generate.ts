/** `npm run docs`: writes the generated reference pages. */
import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { repository } from '../../architecture/sources.ts'
import { PAGES } from './pages.ts'

for (const [path, text] of Object.entries(PAGES)) writeFileSync(join(repository(), path), text)
