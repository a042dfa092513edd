import assert from 'node:assert/strict'
import { test } from 'node:test'
import { memberId } from '../../platform/base/index.ts'
import { createAdmission } from './instance-pinning.ts'

test('a failed persist of the instance id is retried even while earlier handshakes wait', () => {
  const instance = new Uint8Array(16).fill(1)
  const asked: ((isPersisted: boolean) => void)[] = []
  const admission = createAdmission(memberId(1n), undefined, (_peer, _instance, done) => void asked.push(done))
  const admitted: string[] = []
  const ask = (who: string): void => void admission.ask(instance, () => admitted.push(who))
  ask('one')
  ask('other')
  assert.equal(asked.length, 1)
  asked[0]?.(false)
  assert.deepEqual(admitted, [])
  ask('third')
  assert.equal(asked.length, 2)
  asked[1]?.(true)
  assert.deepEqual(admitted, ['one', 'other', 'third'])
})

test('an instance id that is learned before the first contact rejects any other', () => {
  const [published, other] = [new Uint8Array(16).fill(1), new Uint8Array(16).fill(2)]
  const admission = createAdmission(memberId(1n), undefined, (_peer, _instance, done) => done(true))
  assert.equal(admission.expect(published), true)
  const admitted: boolean[] = []
  for (const instance of [other, published]) admission.ask(instance, (isAdmitted) => admitted.push(isAdmitted))
  assert.deepEqual(admitted, [false, true])
  assert.equal(admission.expect(other), false)
})
