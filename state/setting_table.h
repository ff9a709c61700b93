/* state/setting_table.h: the settings of `paxfs config`.
 *
 * A setting of the host is a file of that name in the state directory, so it can be read and
 * changed while the daemon is stopped. A setting of the cluster is replicated state. Any thread. */
#ifndef STATE_SETTING_TABLE_H
#define STATE_SETTING_TABLE_H

#define LOCK_SERVERS_DEFAULT "smbd.service,smb.service,nfs-ganesha.service"

/* In the order of `paxfs config list`. Only a light member has the last one. */
enum setting_id {
    SETTING_HTTP,
    SETTING_LOG_LEVEL,
    SETTING_READS,
    SETTING_DISTANT_READS,
    SETTING_LOCK_FENCE,
    SETTING_LOCK_SERVERS,
    SETTING_NOTIFY,
    SETTING_LOCK_TIMEOUT,
    SETTING_AHEAD,
    SETTING_SNAPSHOT_SCHEDULE,
    SETTING_SNAPSHOT_ACCESS,
    SETTING_STALE_ACCESS,
    SETTING_CACHE_SIZE,
    SETTINGS_COUNT,
};

enum { SETTING_WORDS_MAX = 4 };

struct setting {
    const char *name;
    const char *default_value;
    const char *values;  /* for an error message */
    const char *meaning; /* for the help, in lines of about 60 characters */
    bool is_replicated;
    /* For a setting of the host whose value is an enum: the word for each number. */
    const char *words[SETTING_WORDS_MAX];
    const char *if_unreadable; /* one of those words; NULL: the default */
};

extern const struct setting setting_table[SETTINGS_COUNT];

/* Returns SETTINGS_COUNT if no setting has this name. */
enum setting_id setting_find(const char *name);

/* ---- settings with `words` ---- */

/* Returns the number of @word, or -EINVAL. */
int setting_parse_word(enum setting_id id, const char *word);
/* Returns 0 or -errno; -EINVAL if @word is invalid. */
int setting_save_word(const char *state_dir, enum setting_id id, const char *word);
/* Returns the number of the word that applies. */
unsigned setting_load_word(const char *state_dir, enum setting_id id);

#endif
