/**
 * Budgets for the JavaScript calls of one awaited operation, so that a feature cannot add work to every operation
 * unnoticed. Before raising one, find the new calls with `npm run bench -- cost --detail`, and time them.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { countCalls, startApplication, THIS_CHECKOUT } from '../../bench/cost/meters.ts'
import { OPERATION_NAMES, type OperationName } from '../../bench/cost/operations.ts'

const CALLS: Readonly<Record<OperationName, number>> = {
  get: 730,
  page: 8_550,
  put: 1_840,
  transact: 3_600,
  job: 8_990,
  'job-id': 11_430,
  'job-group': 11_600,
  'job-delay': 10_970,
  'lone-group': 11_740,
}
const SLACK = 1.1

test('each operation stays within its budget of calls', async (t) => {
  const application = await startApplication('calls', THIS_CHECKOUT, 1)
  t.after(async () => application.stop())
  for (const name of OPERATION_NAMES) {
    const { total } = await countCalls(application, name)
    t.diagnostic(`${name}: ${total} calls`)
    assert.ok(total <= CALLS[name] * SLACK, `${name} makes ${total} calls, over 10 % more than ${CALLS[name]}`)
    assert.ok(total > CALLS[name] / 2, `${name} makes only ${total} calls: lower its budget, or repair the meter`)
  }
})
