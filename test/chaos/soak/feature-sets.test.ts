import assert from 'node:assert/strict'
import { test } from 'node:test'
import { FEATURE_NAMES, type Selection, selectFeatures } from './feature-sets.ts'

function select(list: string): Selection {
  const selection = selectFeatures(list)
  return typeof selection === 'string' ? assert.fail(selection) : selection
}

test('two sets cover every feature but the one that needs five voters', () => {
  const covered = new Set([...select('cluster').names, ...select('application').names])
  assert.deepEqual(
    FEATURE_NAMES.filter((name) => !covered.has(name)),
    ['crdts'],
  )
  assert.ok(select('core').names.includes('crdts'))
})

test('sets and features combine, and a feature runs once', () => {
  assert.deepEqual(select('core,keys,notary').names, [...select('core').names, 'notary'])
  assert.equal(select('keys,data-servers').layout.voters, 3)
})

test('unknown names and features that exclude each other are refused', () => {
  assert.match(selectFeatures('keys,site') as string, /^"site" is no set .* sites/)
  assert.match(selectFeatures('') as string, /^"" is no set/)
  assert.match(selectFeatures('cluster,application') as string, /^data-servers needs .*, but lifecycle/)
  assert.match(selectFeatures('sites,empty-disks') as string, /unreplicated/)
})
