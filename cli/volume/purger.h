/* cli/volume/purger.h: paxfs-purge, which the holder runs for node/space/volume_purge.h. */
#ifndef CLI_VOLUME_PURGER_H
#define CLI_VOLUME_PURGER_H

/* Takes the arguments that mount-helper/holder/holder.h describes, and returns the exit code. */
int purger_main(int argc, char **argv);

#endif
