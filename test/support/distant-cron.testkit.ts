/** A cron expression for tests on the real clock: it ticks on the 15th in about half a year, never during the test. */
export const distantCron = (): string => `0 9 15 ${((new Date().getUTCMonth() + 6) % 12) + 1} *`
