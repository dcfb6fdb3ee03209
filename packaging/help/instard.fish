function __instard_complete
    set -l line (commandline -cp | string collect)
    set -l candidates (command instard __complete -- "$line" 2>/dev/null </dev/null)
    if set -q candidates[1]
        printf '%s\n' $candidates
    else
        __fish_complete_path (commandline -ct)
    end
end
complete -c instard -e
complete -c instard -f -a '(__instard_complete)'
