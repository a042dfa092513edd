/** `npm run bench -- sizing [resources [WORD] | embedded | regions]` prints the measurements of docs/operations/production.md. */
import { tableOf } from '../performance/page.ts'
import { measureEmbedded } from './embedded.ts'
import { measureRegions } from './regions.ts'
import { measureResources } from './resources.ts'

export async function benchSizing(part: string | undefined, word: string, isSmoke: boolean): Promise<void> {
  if (part !== undefined && !['resources', 'embedded', 'regions'].includes(part))
    throw new Error(`sizing takes resources, embedded or regions, not ${part}`)
  const wants = (name: string): boolean => (part ?? name) === name
  if (wants('resources')) console.log(`${tableOf(await measureResources(word, isSmoke))}\n`)
  if (wants('embedded')) console.log(`${tableOf(await measureEmbedded(isSmoke))}\n`)
  if (wants('regions')) console.log(`${tableOf(await measureRegions(isSmoke))}\n`)
}
