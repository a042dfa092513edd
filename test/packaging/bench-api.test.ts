/** Tests that `npm run bench -- api` covers every guide, and how it reports growth and ratios. */
import assert from 'node:assert/strict'
import { readdirSync } from 'node:fs'
import { test } from 'node:test'
import { reportOf, type Figure } from '../../bench/api/report.ts'
import { TOURS, WITHOUT_TOUR } from '../../bench/api/tours/index.ts'

test('every guide has a tour, or else a reason', () => {
  const guides = readdirSync(new URL('../../../docs/guides', import.meta.url)).map((file) => file.replace(/\.md$/, ''))
  const toured = new Set(TOURS.flatMap((tour) => tour.guides))
  assert.deepEqual([...toured, ...Object.keys(WITHOUT_TOUR)].toSorted(), guides.toSorted())
})

test('the report marks a suspect growth, and compares a peer with the interface of its kind', () => {
  const figures = (step: string, side: Figure['side'], small: number, large: number): Figure[] => [
    { tour: 'keys', step, side, input: 'small', cpuUs: small },
    { tour: 'keys', step, side, input: 'large', cpuUs: large },
  ]
  const ours = (step: string) => [...figures(step, 'embedded', 10, 30), ...figures(step, 'network', 50, 60)]
  const all = [...ours('get'), ...ours('put'), ...figures('get', 'SQLite', 5, 5), ...figures('put', 'Redis', 40, 20)]
  assert.deepEqual(reportOf(all, [{ name: 'keys' }]).slice(1), [
    ['keys: get', '30 (3.0!)', '60 (1.2)', 'SQLite 5 (1.0)', '6'],
    ['keys: put', '30 (3.0!)', '60 (1.2)', 'Redis 20 (0.5)', '3'],
  ])
})
