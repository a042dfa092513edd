// Every suite that better-auth publishes for adapters. `better-auth.long.test.ts` runs this under vitest.
import * as published from '@better-auth/test-utils/adapter'
import { Skein } from 'skein'
import { skeinAdapter } from 'skein/better-auth'

const { DATA_DIRECTORY, STORE_ADDRESS } = process.env
const skein = Skein.open({ dataDirectory: DATA_DIRECTORY, listen: STORE_ADDRESS })

const suites = await published.testAdapter({
  adapter: () => skeinAdapter(skein.client),
  // A migration of the SQL adapters drops their tables.
  async runMigrations() {
    await skein.client.deleteRange({ prefix: 'auth/' })
  },
  tests: [
    published.normalTestSuite(),
    published.transactionsTestSuite(),
    published.authFlowTestSuite(),
    published.numberIdTestSuite(),
    published.joinsTestSuite(),
    published.uuidTestSuite(),
    published.caseInsensitiveTestSuite(),
  ],
  onFinish: () => skein.stop(),
})
suites.execute()
