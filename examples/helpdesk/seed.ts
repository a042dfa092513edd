/** Adds sample tickets, which agents see, whether or not the application is running. */
import { skein } from './lib/store.ts'
import { createTicket } from './lib/tickets.ts'

const by = { customer: 'sample', nonce: 'seed' }
await createTicket({
  ...by,
  subject: 'The invoice shows the wrong address',
  message: 'We moved in March.',
  tags: ['billing'],
})
await createTicket({ ...by, subject: 'The export stops at 1,000 rows', message: 'It worked last week.', tags: ['bug'] })
await skein.stop()
