export async function register(): Promise<void> {
  if (process.env.NEXT_RUNTIME === 'nodejs') {
    const { skein } = await import('./lib/store.ts')
    await skein.start()
  }
}
